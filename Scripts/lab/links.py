"""Emulates access links with a rate, a delay and loss.

Many kernels lack netem, so a thread forwards Ethernet frames between TAP devices.
"""

import contextlib
import heapq
import io
import itertools
import math
import os
import random
import select
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass

from lab.namespaces import IFF_TAP, entered, ip, open_tunnel

ETHERNET_HEADER_BYTES, ARP = 14, b"\x08\x06"


@dataclass(frozen=True)
class Link:
    """One host's access link. A path between two hosts crosses two of them.

    The delay and the queue are in seconds. Delay and loss apply in each direction.
    """

    up_mbits: float
    down_mbits: float
    delay: float = 0
    loss: float = 0
    queue: float = 0.25

    def __post_init__(self) -> None:
        if not 0 <= self.loss <= 1:
            raise ValueError(f"loss is a fraction from 0 to 1, not {self.loss}")


class Direction:
    """The uplink or downlink of a host: a drop-tail queue, a rate, a delay and random loss."""

    def __init__(self, link: Link, mbits: float, name: str) -> None:
        self.link, self.rate, self.name = link, mbits * 125_000, name
        self.byte_count = 0
        self.down_until = 0.0
        self._free_at = 0.0
        self._losses: dict[int, random.Random] = {}

    def restart_losses(self) -> None:
        """Each protocol has its own sequence, so TCP loses the same packets in two runs."""
        self._losses = {}

    def backlog(self, now: float) -> float:
        return max(0, self._free_at - now)

    def cross(self, frame: bytes, now: float) -> float | None:
        """When the frame arrives at the other end; None if it is dropped."""
        # As on a routed path, only IP packets take time or get lost.
        if frame[12:ETHERNET_HEADER_BYTES] == ARP:
            return now
        packet = frame[ETHERNET_HEADER_BYTES:]
        if now < self.down_until or self.backlog(now) > self.link.queue:
            return None
        self._free_at = max(self._free_at, now) + len(packet) / self.rate
        self.byte_count += len(packet)
        losses, protocol = self._losses, packet[9]
        if protocol not in losses:
            losses[protocol] = random.Random(f"{self.name} {protocol}")
        is_lost = losses[protocol].random() < self.link.loss
        return None if is_lost else self._free_at + self.link.delay


class Port:
    """A TAP device behind a link."""

    def __init__(self, namespace: str, number: int, link: Link) -> None:
        self.uplink = Direction(link, link.up_mbits, f"up {number}")
        self.downlink = Direction(link, link.down_mbits, f"down {number}")
        with entered(namespace):
            self.device = io.FileIO(open_tunnel("eth0", IFF_TAP), "r+")
        os.set_blocking(self.device.fileno(), False)

    def disconnect(self, seconds: float) -> None:
        self.uplink.down_until = self.downlink.down_until = time.monotonic() + seconds


class Emulator:
    """Forwards frames among its ports, and to and from the bridge `lan` of a namespace."""

    def __init__(self, namespace: str, cleanup: contextlib.ExitStack) -> None:
        self._ports: dict[bytes, Port] = {}
        self._trunk = Port(namespace, 0, Link(math.inf, math.inf))
        cleanup.enter_context(self._trunk.device)
        ip("link set eth0 master lan txqueuelen 4096 up", namespace=namespace)
        # Due time, a tie-breaker, the frame, its receiver, and whether it has crossed both links.
        self._flying: list[tuple[float, int, bytes, Port, bool]] = []
        self._order = itertools.count()
        self._stopped = threading.Event()
        forwarder = threading.Thread(target=self._forward)
        forwarder.start()
        cleanup.callback(forwarder.join)
        cleanup.callback(self._stopped.set)

    @contextlib.contextmanager
    def connected(self, namespace: str, mac: bytes, link: Link) -> Iterator[Port]:
        port = self._ports[mac] = Port(namespace, mac[-1], link)
        try:
            yield port
        finally:
            self._ports.pop(mac).device.close()

    def _forward(self) -> None:
        while not self._stopped.is_set():
            # A device is down or closed while its computer starts or stops.
            with contextlib.suppress(OSError, ValueError):
                self._step()

    def _step(self) -> None:
        flying, order = self._flying, self._order
        ports = {port.device: port for port in (self._trunk, *self._ports.values())}
        wait = max(0, flying[0][0] - time.monotonic()) if flying else 0.05
        for device in select.select(list(ports), [], [], min(wait, 0.05))[0]:
            sender, frame = ports[device], device.read(2_048)
            if frame and (due := sender.uplink.cross(frame, time.monotonic())):
                is_multicast, receiver = frame[0] & 1, self._ports.get(frame[:6], self._trunk)
                for port in ports.values() if is_multicast else [receiver]:
                    if port is not sender:
                        heapq.heappush(flying, (due, next(order), frame, port, False))
        while flying and flying[0][0] <= time.monotonic():
            moment, _, frame, port, has_arrived = heapq.heappop(flying)
            if has_arrived:
                port.device.write(frame)
            elif due := port.downlink.cross(frame, moment):
                heapq.heappush(flying, (due, next(order), frame, port, True))
