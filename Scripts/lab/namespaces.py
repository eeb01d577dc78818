"""Named network namespaces and their devices."""

import contextlib
import ctypes
import fcntl
import os
import signal
import struct
from collections.abc import Iterator

from lab.commands import output_of
from lab.errors import Unavailable
from lab.waiting import until

CLONE_NEWNET, TUNSETIFF, IFF_TUN, IFF_TAP, IFF_NO_PI = 0x40000000, 0x400454CA, 1, 2, 0x1000


def ip(*commands: str, namespace: str = "") -> None:
    place = ["-netns", namespace] if namespace else []
    output_of("ip", *place, "-batch", "-", text="\n".join(commands))


def veth(namespace: str, device: str, peer_namespace: str, peer: str) -> str:
    """The command for `ip` that joins two namespaces, each given by its name or a process ID."""
    return f"link add {device} netns {namespace} type veth peer name {peer} netns {peer_namespace}"


def open_tunnel(name: str, kind: int = IFF_TUN) -> int:
    """Creates a TUN or TAP device, which lasts until the returned descriptor is closed."""
    try:
        device = os.open("/dev/net/tun", os.O_RDWR)
    except OSError as error:
        raise Unavailable("/dev/net/tun") from error
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), kind | IFF_NO_PI))
    return device


def inside(namespace: str) -> list[str]:
    """The words before a command that runs in the namespace, with its own mounts and /sys."""
    return ["ip", "netns", "exec", namespace]


@contextlib.contextmanager
def entered(namespace: str) -> Iterator[None]:
    """Sockets and devices that this thread opens in the block belong to the namespace."""
    setns = ctypes.CDLL(None, use_errno=True).setns
    with open("/proc/thread-self/ns/net") as home, open(f"/run/netns/{namespace}") as target:
        if setns(target.fileno(), CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), "setns failed")
        try:
            yield
        finally:
            setns(home.fileno(), CLONE_NEWNET)


@contextlib.contextmanager
def created(namespace: str) -> Iterator[None]:
    ip(f"netns add {namespace}")
    try:
        ip("link set lo up", namespace=namespace)
        yield
    finally:
        ip(f"netns delete {namespace}")


def end_processes(*namespaces: str, how: int = signal.SIGKILL, seconds: float = 60) -> None:
    def have_ended() -> bool:
        pids = "".join(output_of("ip", "netns", "pids", name) for name in namespaces).split()
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), how)
        return not pids

    until("all processes end", have_ended, seconds, interval=0.05)
