"""Drives one page of headless Chromium through a pipe, with the DevTools protocol. It opens no port."""

import base64
import json
import os
import shutil
import signal
import subprocess
import tempfile
from contextlib import contextmanager, suppress
from itertools import count

from .real_clusters import eventually

CHROMIUM = shutil.which("chromium") or shutil.which("chromium-browser")
FLAGS = (
    *("--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking"),
    *("--disable-component-update", "--disable-sync", "--disable-extensions", "--disable-breakpad"),
    *("--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
    *("--hide-scrollbars", "--remote-debugging-pipe"),
    *(["--no-sandbox"] if os.geteuid() == 0 else []),  # as root it does not start otherwise
)


class Browser:
    def __init__(self, process):
        self.problems = []  # uncaught exceptions, and everything that the content security policy has blocked
        self._process, self._ids, self._unread, self._session = process, count(1), b"", {}
        target = self.call("Target.createTarget", url="about:blank")
        self._session = self.call("Target.attachToTarget", flatten=True, **target)
        for domain in ("Runtime", "Log"):
            self.call(f"{domain}.enable")
        self.look(1440)

    def call(self, method, **params):
        number = next(self._ids)
        self._process.stdin.write(
            json.dumps({"id": number, "method": method, "params": params, **self._session}).encode() + b"\0"
        )
        self._process.stdin.flush()
        while (message := self._message()).get("id") != number:
            event = message.get("params", {})
            if "exceptionDetails" in event or event.get("entry", {}).get("source") == "security":
                self.problems.append(event)
        return message.get("result", {})  # an error while the page changes means "not yet"

    def _message(self):
        while b"\0" not in self._unread:
            piece = self._process.stdout.read1(1 << 20)
            assert piece, "Chromium has ended"
            self._unread += piece
        message, _, self._unread = self._unread.partition(b"\0")
        return json.loads(message)

    def run(self, script):
        """Return the value of an expression, or None if it throws."""
        answer = self.call("Runtime.evaluate", expression=script, returnByValue=True, userGesture=True)
        return answer.get("result", {}).get("value")

    def text(self, selector="body"):
        return self.run(f"document.querySelector({selector!r}).innerText") or ""

    def wait(self, script):
        assert eventually(lambda: self.run(f"!!({script})"), timeout=60), f"{script} is not true of: {self.text()}"

    def sees(self, text, selector="body"):
        self.wait(f"document.querySelector({selector!r}).innerText.includes({json.dumps(text)})")

    def open(self, url):
        self.run("window.isOld = true")
        self.call("Page.navigate", url=url)
        self.wait("!window.isOld && document.readyState == 'complete'")

    def click(self, selector):
        assert self.run(f"document.querySelector({selector!r}).click(), true"), selector

    def type(self, *keys):
        for key in keys:
            text = {"Enter": "\r"}.get(key, key)
            self.call("Input.dispatchKeyEvent", type="keyDown", key=key, text=text)
            self.call("Input.dispatchKeyEvent", type="keyUp", key=key)

    def look(self, width, scheme="light", height=900):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def picture(self, kind="png"):
        return base64.b64decode(self.call("Page.captureScreenshot", format=kind)["data"])


@contextmanager
def chromium():
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        # Chromium reads from descriptor 3, and writes to 4.
        command = ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", CHROMIUM, *FLAGS]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        home = os.environ | dict.fromkeys(("HOME", "TMPDIR", "XDG_CONFIG_HOME"), profile)
        with subprocess.Popen(
            [*command, f"--user-data-dir={profile}"], env=home, start_new_session=True, **pipes
        ) as process:
            try:
                yield Browser(process)
            finally:
                process.stdin.close()  # this ends it
                with suppress(subprocess.TimeoutExpired):
                    process.wait(20)
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
