"""The sources of the console's pages: an admin client, the registry, and the dashboard's model of the cluster."""

import threading
import time
from collections import deque
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from ...actors.clients.observer import ClusterDescribed
from ...actors.kernel import Millis
from ...client import Admin
from ...client.access import Access
from ...client.errors import BarnabasError
from ...cluster.node.registry_libraries import missing_libraries
from ...registry.framing import Decoder
from ...registry.rest_client import RestClient
from ..dashboard.model import FAILED, ClusterModel
from ..dashboard.run import Watching, now_ms

PATIENCE = 3.0  # seconds for each request to the cluster
STEP = 0.2  # seconds between two updates of the model
LAG_SECONDS = 600  # the time that a plot covers


class Sources:
    """A thread keeps the model current. `watches`: the user may describe the cluster, and so gets figures and events.
    Without that right, the model has only the descriptions that this class asks for. Raises BarnabasError.
    """

    def __init__(self, access: Access, registry: RestClient | None, *, watches: bool) -> None:
        self.access, self.registry, self.watches = access, registry, watches
        self.trouble = ""  # why the cluster does not answer
        self._lock = threading.Lock()
        self._over = threading.Event()
        self._lags: dict[str, deque[tuple[float, int]]] = {}
        with ExitStack() as stack:
            self.admin = stack.enter_context(Admin(access))
            description = self.admin.describe_cluster()
            self._watching = Watching(access, None, lambda: None) if watches else None
            if self._watching is not None:
                stack.callback(self._watching.close)
            self._model = self._watching.room if self._watching else ClusterModel()
            self._model.apply(ClusterDescribed(Millis(now_ms()), description))
            thread = threading.Thread(target=self._follow, name="console", daemon=True)
            thread.start()
            stack.callback(thread.join)
            stack.callback(self._over.set)
            self.close = stack.pop_all().close

    @contextmanager
    def model(self) -> Iterator[ClusterModel]:
        """The collections of the model do not change within this block."""
        with self._lock:
            yield self._model

    def needed_registry(self) -> RestClient:
        if self.registry is None:
            raise BarnabasError("no schema registry is known: start one with `up --registry`, or give --registry")
        return self.registry

    def decoder(self) -> Decoder | None:
        """Each call makes a new one, because a decoder remembers also that an id is unknown."""
        return None if self.registry is None or missing_libraries() else Decoder(self.registry)

    def lag_history(self, group: str, lag: int | None) -> list[tuple[float, int]]:
        """Add the present lag of a group (None: unknown), and return its times and lags."""
        now = time.time()
        with self._lock:
            self._lags = {name: seen for name, seen in self._lags.items() if seen and seen[-1][0] > now - LAG_SECONDS}
            seen = self._lags.setdefault(group, deque(maxlen=2 * LAG_SECONDS))
            if lag is not None:
                seen.append((now, lag))
            return [point for point in seen if point[0] > now - LAG_SECONDS]

    def _follow(self) -> None:
        pause = 0.0
        while not self._over.wait(pause):
            with self.model() as model:
                if self._watching is not None:
                    self._watching.step("")
                heard = any(node.state not in FAILED for node in model.nodes.values()) and not model.silent_ms
            self.trouble = "" if heard else self._ask()
            pause = STEP if self._watching else 1.0

    def _ask(self) -> str:
        try:
            description = self.admin.describe_cluster(PATIENCE)
        except BarnabasError as error:
            return str(error)
        with self.model() as model:
            model.apply(ClusterDescribed(Millis(now_ms()), description))
        return ""
