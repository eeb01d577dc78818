"""An Ethernet switch with no way out, to which computers connect by their access links."""

import contextlib
from collections.abc import Iterator

from lab import namespaces
from lab.commands import output_of
from lab.links import Emulator, Link, Port
from lab.namespaces import ip, veth

ROUTER = "192.168.77.1"


class Switch:
    """On a LAN, all share a private subnet. Otherwise each has only a public IPv4 address."""

    def __init__(self, namespace: str, is_lan: bool, cleanup: contextlib.ExitStack) -> None:
        self.namespace, self.is_lan, self._cleanup = namespace, is_lan, cleanup
        self._emulator: Emulator | None = None
        cleanup.enter_context(namespaces.created(namespace))
        ip(
            "link add lan up address 02:00:00:00:00:00 type bridge mcast_snooping 0",
            f"address add {ROUTER}/24 dev lan", namespace=namespace,
        )  # fmt: skip

    def address(self, number: int) -> str:
        return f"192.168.77.{number + 1}" if self.is_lan else f"198.18.{number}.2"

    @contextlib.contextmanager
    def connected(self, namespace: str, number: int, link: Link | None) -> Iterator[Port | None]:
        """Gives a namespace the device eth0. Only a link with delay or loss has a `Port`."""
        mac, port = bytes([2, 0, 0, 0, 0, number]), None
        with contextlib.ExitStack() as cleanup:
            if link and (link.delay or link.loss):
                if not self._emulator:
                    self._emulator = Emulator(self.namespace, self._cleanup)
                port = cleanup.enter_context(self._emulator.connected(namespace, mac, link))
            else:
                device = f"port{number}"
                ip(veth(namespace, "eth0", self.namespace, device))
                cleanup.callback(ip, "link delete eth0", namespace=namespace)
                ip(f"link set {device} master lan up", namespace=self.namespace)
                if link:
                    shape(namespace, "eth0", link.up_mbits, link.queue)
                    shape(self.namespace, device, link.down_mbits, link.queue)
            if not self.is_lan:
                ip("link set eth0 addrgenmode none", namespace=namespace)
            bits, route = (24, f"default via {ROUTER}") if self.is_lan else (32, "198.18.0.0/16")
            ip(
                f"link set eth0 address {mac.hex(':')} txqueuelen 4096 up",
                f"address add {self.address(number)}/{bits} dev eth0",
                f"route add {route} dev eth0", namespace=namespace,
            )  # fmt: skip
            yield port


def shape(namespace: str, device: str, mbits: float, queue: float) -> None:
    """Has the kernel limit a device's rate, in bursts of a millisecond or one frame."""
    limits = f"rate {mbits}mbit burst {max(1600, int(mbits * 125))} latency {queue}s"
    output_of("tc", "-netns", namespace, *f"qdisc add dev {device} root tbf {limits}".split())
