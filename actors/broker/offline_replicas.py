"""Takes single replicas offline that this broker cannot use, while all other partitions continue to work.

The files of one partition may fail alone. For example, its directory cannot be created or renamed, a file cannot be
opened or read, or the code for this partition has a bug. The replica's state in memory is then not trustworthy and is
discarded. The files are in the same state as after a crash of the broker. For this partition, the cluster treats the
broker as failed: the controller removes the replica from the ISR, may keep it in the ELR, and elects another leader.
The broker repeats `AlterReplicaState` until the metadata shows this. It leaves the files alone, and reads them again at
its next start.

A full disk or a lack of file descriptors may be temporary. If a necessary write fails for this reason, the replica is
closed in the same way. When there is room again and all earlier writes are durable, the broker reads the log again,
opens it, and reports this to the controller. (If it is enough to refuse a request, nothing is closed: see `writes`.)
A log that has lost its topic id is read again in the same way, since a person may restore the file. As soon as another
replica can lead, the broker reports the log as damaged instead, and then copies it again.

A failed write or flush concerns the whole disk, because the kernel may have dropped other pages too. A lack of memory
concerns the whole process. These errors are raised again and stop the node.
"""

from __future__ import annotations

import traceback
from collections.abc import Callable

import msgspec

from ...storage.disk.interface import DiskFull, Generation, OutOfDescriptors, StorageError
from ..events import broker as events
from ..kernel import Context
from ..messages.brokers import AlterReplicaState, ReportDamage
from ..messages.envelope import Partition
from ..metadata.controller_channel import ControllerChannel
from ..metadata.elr_election import choose_eligible
from ..metadata.follower import MetadataFollower
from ..replication.replica import Replica
from .lifecycle import BrokerLifecycle
from .replicas import NamelessLog, Replicas
from .writes import room_for_records


class _Offline(msgspec.Struct, frozen=True):
    cause: str
    passes: bool  # it may be opened again when there is room
    written: Generation  # the flush generation at which all earlier writes are durable
    nameless: bool = False  # the log has lost its topic id


class OfflineReplicas:
    """The offline replicas of one broker. `leave` ends the role of a replica; `changed` informs requests that wait for
    it.
    """

    def __init__(
        self,
        broker: int,
        controllers: ControllerChannel,
        logs: Replicas,
        lifecycle: BrokerLifecycle,
        metadata: MetadataFollower,
        leave: Callable[[Replica, Context], None],
        changed: Callable[[Partition], None],
    ) -> None:
        self._broker = broker
        self._controllers = controllers
        self._replicas = logs
        self._lifecycle = lifecycle
        self._metadata = metadata
        self._leave = leave
        self._changed = changed
        self._offline: dict[Partition, _Offline] = {}
        self._back: dict[Partition, None] = {}  # open again, but offline in the metadata

    def __len__(self) -> int:
        return len(self._offline)

    def __contains__(self, partition: object) -> bool:
        return partition in self._offline

    @property
    def until_restart(self) -> list[Partition]:
        """The partitions that can be opened only after a restart of this node."""
        return [partition for partition, offline in self._offline.items() if not offline.passes]

    def take(self, partition: Partition, error: Exception, ctx: Context) -> None:
        """Code for this partition has failed: take the replica offline. Raises the error again if it concerns the whole
        node.
        """
        if ctx.disk.failed is not None or isinstance(error, MemoryError):
            raise error
        if partition in self._offline:
            return
        image = self._metadata.image
        replica = self._replicas.close(partition, image, ctx.disk)
        cause, details = _described(error)
        state = image.partitions.get(partition)
        if state is not None and self._broker in state.replicas:  # otherwise its files were to be deleted anyway
            nameless = isinstance(error, NamelessLog)
            passes = nameless or isinstance(error, DiskFull | OutOfDescriptors)
            self._offline[partition] = _Offline(cause, passes, ctx.disk.flush_lazy(), nameless)
        name = image.name(partition) if replica is None else f"{replica.topic}-{partition.index}"
        ctx.emit(events.ReplicaOffline(broker=self._broker, partition=name, traceback=details, cause=cause))
        if replica is not None:
            replica.damaged = cause  # code that still has a reference must not use it
            self._leave(replica, ctx)
            replica.close()
        self._changed(partition)
        self.report(partition, ctx)

    def report(self, partition: Partition, ctx: Context) -> None:
        """Tell the active controller whether this replica can be used, if the metadata does not show it yet."""
        self._back.pop(partition, None)
        state = self._metadata.image.partitions.get(partition)
        if state is None or self._broker not in state.replicas:
            return
        offline = self._offline.get(partition)
        if (self._broker in state.offline) != (offline is not None):
            if offline is None:
                self._back[partition] = None
            cause = "" if offline is None else offline.cause
            epoch = self._lifecycle.broker_epoch
            message = AlterReplicaState(self._broker, epoch, partition, offline is not None, cause)
            self._controllers.tell_active(message, ctx)

    def forget(self, partition: Partition) -> None:
        """This broker has no replica of the partition any more. Its files are removed at the next start."""
        self._offline.pop(partition, None)

    def tick(self, ctx: Context) -> None:
        """Repeat reports that the metadata does not show yet, and read logs again if there is room. The broker calls
        this once a second.
        """
        for partition in list(self._back):
            self.report(partition, ctx)
        room = any(offline.passes for offline in self._offline.values()) and room_for_records(ctx.disk) > 0
        for partition, offline in self._offline.items():
            self.report(partition, ctx)
            if offline.nameless:
                self._leave_elr_to_others(partition, ctx)
            if room and offline.passes and offline.written <= ctx.disk.synced:
                self._replicas.read_again(partition, self._metadata.image, ctx)

    def _leave_elr_to_others(self, partition: Partition, ctx: Context) -> None:
        """Report a nameless log as damaged if another replica leads, or would be elected without this one."""
        image = self._metadata.image
        state = image.partitions.get(partition)
        if state is None or self._broker not in state.elr:
            return
        offline = {self._broker, *state.offline}  # several logs may be nameless, and must not wait for each other
        without = msgspec.structs.replace(
            state,
            elr=tuple(member for member in state.elr if member not in offline),
            last_known_elr=(*state.last_known_elr, *(member for member in state.elr if member in offline)),
        )
        heir = choose_eligible(without, image.may_lead, image.min_insync(state))
        leader = heir if state.leader == -1 else state.leader
        if leader not in (-1, *offline) and image.may_lead(leader):
            report = ReportDamage(self._broker, self._lifecycle.broker_epoch, partition, state.leader_epoch)
            self._controllers.tell_active(report, ctx)

    def reopened(self, ctx: Context) -> list[Partition]:
        """Return the partitions whose logs were read again and are intact, so that they may be opened."""
        back = []
        for partition, offline in list(self._offline.items()):
            damage = (
                self._replicas.recovered_again(partition, self._metadata.image, ctx.disk) if offline.passes else None
            )
            if damage:
                self._offline[partition] = _Offline(damage, False, offline.written)
            elif damage is not None:
                del self._offline[partition]
                name, cause = self._metadata.image.name(partition), f"this may have passed: {offline.cause}"
                ctx.emit(events.ReplicaOnline(broker=self._broker, partition=name, cause=cause))
                back.append(partition)
        return back


def _described(error: Exception) -> tuple[str, str]:
    """Return the cause as a sentence, and a traceback. A storage error needs no traceback, since its message has all
    details.
    """
    if isinstance(error, StorageError):
        return str(error), ""
    return f"{type(error).__name__}: {error}", "".join(traceback.format_exception(error)).rstrip()
