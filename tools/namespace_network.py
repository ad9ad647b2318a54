"""A private network of namespaces: machines at one switch, with host names.

The script itself runs in new namespaces for the network, mounts and processes, which have the switch. Nothing connects
them to the real network. They have no names, and the kernel ends all their processes with the script, so nothing is
left to clean up.
"""

import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

UNSHARE = ["unshare", "--net", "--mount", "--propagation=private", "--pid", "--mount-proc", "--kill-child"]
SUBNET = "10.77.0"
SWITCH = f"{SUBNET}.254"


def why_unavailable() -> str | None:
    """Return what this machine lacks, or None."""
    if sys.platform != "linux" or os.geteuid() != 0:
        return "network namespaces need Linux and root"
    if missing := [program for program in ("ip", "mount", "nsenter", "unshare") if shutil.which(program) is None]:
        return f"{missing[0]} is not on the PATH"
    trial = "ip link add switch type bridge && ip link add one type veth peer name other"
    done = subprocess.run([*UNSHARE, "sh", "-c", trial], capture_output=True, text=True, check=False)
    return f"this system refuses a network of namespaces: {done.stderr.strip()}" if done.returncode else None


def _run(*command: object) -> None:
    subprocess.run([str(word) for word in command], check=True)


class Network:
    """The switch, and a name server that never answers: the look-up of an unknown name takes two seconds."""

    def __init__(self, folder: Path) -> None:
        assert os.getpid() == 1, "only the first process of the new namespaces may change their network and mounts"
        self._hosts = folder / "hosts"
        self._addresses: dict[str, str] = {}
        self.name("localhost", "127.0.0.1")
        (folder / "resolv.conf").write_text(f"nameserver {SWITCH}\noptions timeout:2 attempts:1\n")
        (folder / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files dns\n")
        for name in ("hosts", "resolv.conf", "nsswitch.conf"):
            if Path("/etc", name).exists():
                _run("mount", "--no-mtab", "--bind", folder / name, Path("/etc", name))
        _run("ip", "link", "set", "lo", "up")
        _run("ip", "link", "add", "switch", "address", "02:00:00:00:00:fe", "up", "type", "bridge")
        _run("ip", "address", "add", f"{SWITCH}/24", "dev", "switch")
        self._name_server = socket.socket(type=socket.SOCK_DGRAM)
        self._name_server.bind((SWITCH, 53))

    def name(self, host: str, address: str | None) -> None:
        """Give a name this address, or none."""
        self._addresses[host] = address or ""
        self._hosts.write_text("".join(f"{at} {name}\n" for name, at in self._addresses.items() if at))


class Machine:
    """A network namespace with one link to the switch. `inside` begins a command that runs there."""

    def __init__(self, number: int) -> None:
        self.address = f"{SUBNET}.{number}"
        self._holder = subprocess.Popen(
            ["unshare", "--net", "sh", "-c", "echo && exec sleep infinity"], stdout=subprocess.PIPE
        )
        assert self._holder.stdout is not None
        self._holder.stdout.readline()  # the namespace exists
        self._port = f"port{self._holder.pid}"
        self.inside = ["nsenter", "--net", f"--target={self._holder.pid}"]
        peer = ("name", "eth0", "address", f"02:00:00:00:00:{number:02x}", "netns", self._holder.pid)
        _run("ip", "link", "add", self._port, "up", "type", "veth", "peer", *peer)
        _run(*self.inside, "ip", "address", "add", f"{self.address}/24", "dev", "eth0")
        for device in ("lo", "eth0"):
            _run(*self.inside, "ip", "link", "set", device, "up")
        self.restore()

    def cut(self) -> None:
        """Drop all packets of this machine, in silence."""
        _run("ip", "link", "set", self._port, "nomaster")

    def cut_from(self, other: "Machine") -> None:
        """Drop only the packets between two machines."""
        for port in (self._port, other._port):
            _run("ip", "link", "set", port, "type", "bridge_slave", "isolated", "on")

    def restore(self) -> None:
        self.cut()
        _run("ip", "link", "set", self._port, "master", "switch")

    def remove(self) -> None:
        _run("ip", "link", "delete", self._port)
        self._holder.kill()
        self._holder.communicate()
