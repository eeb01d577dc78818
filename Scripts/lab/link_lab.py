"""Hosts behind emulated access links, each in its own network namespace. Needs root and iproute2.

Many kernels lack netem, so a thread forwards packets between TUN devices. Nothing leaves the
namespaces.
"""

import contextlib
import ctypes
import fcntl
import heapq
import itertools
import os
import random
import select
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import IO, Self

TUNSETIFF, IFF_TUN_NO_PI, CLONE_NEWNET = 0x400454CA, 0x1001, 0x40000000


@dataclass(frozen=True)
class Link:
    """One host's access link. A path between two hosts crosses two of them."""

    up_mbits: float
    down_mbits: float
    delay: float
    loss: float = 0
    queue: float = 0.25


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

    def cross(self, packet: bytes, now: float) -> float | None:
        """When the packet arrives at the other end; None if it is dropped."""
        if now < self.down_until or self.backlog(now) > self.link.queue:
            return None
        self._free_at = max(self._free_at, now) + len(packet) / self.rate
        self.byte_count += len(packet)
        losses, protocol = self._losses, packet[9]
        if protocol not in losses:
            losses[protocol] = random.Random(f"{self.name} {protocol}")
        is_lost = losses[protocol].random() < self.link.loss
        return None if is_lost else self._free_at + self.link.delay


class Host:
    def __init__(self, number: int, link: Link) -> None:
        self.namespace = f"links{os.getpid()}x{number}"
        self.address = f"198.18.{number}.2"
        self.uplink = Direction(link, link.up_mbits, f"up {number}")
        self.downlink = Direction(link, link.down_mbits, f"down {number}")
        self.device = -1

    def create(self, cleanup: contextlib.ExitStack) -> None:
        subprocess.run(["ip", "netns", "add", self.namespace], check=True, capture_output=True)
        cleanup.callback(subprocess.run, ["ip", "netns", "del", self.namespace])
        with self.entered():
            self.device = os.open("/dev/net/tun", os.O_RDWR)
        cleanup.callback(os.close, self.device)
        fcntl.ioctl(self.device, TUNSETIFF, struct.pack("16sH", b"wan", IFF_TUN_NO_PI))
        setup = "link set lo up\nlink set wan up txqueuelen 4096\n"
        setup += f"address add {self.address}/32 dev wan\nroute add 198.18.0.0/16 dev wan\n"
        subprocess.run(["ip", "-n", self.namespace, "-b", "-"], input=setup, text=True, check=True)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Sockets and devices that this thread opens in the block belong to the host."""
        setns = ctypes.CDLL(None, use_errno=True).setns
        with open("/proc/thread-self/ns/net") as home, open(f"/run/netns/{self.namespace}") as own:
            if setns(own.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), "setns failed")
            try:
                yield
            finally:
                setns(home.fileno(), CLONE_NEWNET)

    def disconnect(self, seconds: float) -> None:
        self.uplink.down_until = self.downlink.down_until = time.monotonic() + seconds


class Lab:
    """Hosts with equal links. They and their processes end with the `with` block."""

    def __init__(self, link: Link, host_count: int) -> None:
        self.hosts = [Host(number + 1, link) for number in range(host_count)]
        self._cleanup = contextlib.ExitStack()
        self._stopped = threading.Event()

    def __enter__(self) -> Self:
        with contextlib.ExitStack() as cleanup:
            for host in self.hosts:
                host.create(cleanup)
            forwarder = threading.Thread(target=self._forward)
            forwarder.start()
            cleanup.callback(forwarder.join)
            cleanup.callback(self._stopped.set)
            self._cleanup = cleanup.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._cleanup.close()

    def start(
        self, host: Host, command: list[str], output: IO[bytes], errors: IO[bytes]
    ) -> subprocess.Popen[bytes]:
        inside = ["ip", "netns", "exec", host.namespace]
        process = subprocess.Popen(inside + command, stdout=output, stderr=errors)
        self._cleanup.callback(process.wait)
        self._cleanup.callback(process.kill)
        return process

    def upload(
        self, sender: Host, receiver: Host, algorithm: str, byte_count: int, seconds: float = 300
    ) -> float:
        """Sends over TCP until the bytes or the time run out. Returns bytes per second."""
        for direction in (sender.uplink, receiver.downlink):
            direction.restart_losses()
        with receiver.entered():
            server = socket.create_server((receiver.address, 0))
        with sender.entered():
            client = socket.socket()
        with server, client:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, algorithm.encode())
            start, sent, received = time.monotonic(), 0, 0
            client.connect(server.getsockname())
            client.setblocking(False)
            with server.accept()[0] as sink:
                while received < byte_count and time.monotonic() < start + seconds:
                    writers = [client] if sent < byte_count else []
                    readable, writable, _ = select.select([sink], writers, [], 0.1)
                    if writable:
                        sent += client.send(bytes(min(65_536, byte_count - sent)))
                    if readable:
                        received += len(sink.recv(1 << 20))
                # Resets the connection, so that unsent data does not load the link afterwards.
                client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        return received / (time.monotonic() - start)

    def _forward(self) -> None:
        by_device = {host.device: host for host in self.hosts}
        by_address = {socket.inet_aton(host.address): host for host in self.hosts}
        # Due time, a tie-breaker, the packet, its receiver, and whether it has crossed both links.
        flying: list[tuple[float, int, bytes, Host, bool]] = []
        order = itertools.count()
        while not self._stopped.is_set():
            wait = max(0, flying[0][0] - time.monotonic()) if flying else 0.05
            for device in select.select(list(by_device), [], [], min(wait, 0.05))[0]:
                packet = os.read(device, 2_048)
                receiver = by_address.get(packet[16:20]) if packet[0] >> 4 == 4 else None
                if receiver and (due := by_device[device].uplink.cross(packet, time.monotonic())):
                    heapq.heappush(flying, (due, next(order), packet, receiver, False))
            while flying and flying[0][0] <= time.monotonic():
                moment, _, packet, host, has_arrived = heapq.heappop(flying)
                if has_arrived:
                    os.write(host.device, packet)
                elif due := host.downlink.cross(packet, moment):
                    heapq.heappush(flying, (due, next(order), packet, host, True))
