#!/usr/bin/env python3
"""Network devices that the kernel lacks, for the namespaces of network-setups.py.

usage:
  network_devices.py nat64 PREFIX          translates UDP sent to PREFIX/96 into IPv4 (RFC 6146)
  network_devices.py slow-natpmp ADDRESS   a NAT-PMP server that is slower than a client's retry
  network_devices.py pcp ADDRESS           a PCP server that checks nonces (RFC 6887 section 11.3)
  network_devices.py udp-proxy NAMESPACE   a port forwarder that hides peers' addresses, as Lima's does

The two servers report ADDRESS as the public one, and forward nothing.
"""

import os
import select
import socket
import struct
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.namespaces import entered, ip, open_tunnel

FLOW_LIMIT = 512
GATEWAY = ("192.168.1.1", 5351)
NOT_AUTHORIZED = 2


def udp_over_ipv6(source: bytes, target: bytes, ports: tuple[int, int], payload: bytes) -> bytes:
    length = 8 + len(payload)
    datagram = struct.pack("!HHHH", *ports, length, 0) + payload
    summed = source + target + struct.pack("!II", length, socket.IPPROTO_UDP) + datagram
    # The one's complement sum of 16-bit words is the number modulo 0xFFFF (RFC 1071).
    checksum = 0xFFFF - int.from_bytes(summed + b"\0" * (len(summed) % 2)) % 0xFFFF
    header = struct.pack("!IHBB", 6 << 28, length, socket.IPPROTO_UDP, 64) + source + target
    return header + datagram[:6] + struct.pack("!H", checksum) + payload


def nat64(prefix_text: str) -> None:
    """One IPv4 socket per inside endpoint; the router's own firewall filters what comes back."""
    prefix = socket.inet_pton(socket.AF_INET6, prefix_text)[:12]
    device = open_tunnel("nat64")
    ip("link set nat64 up", f"route add {prefix_text}/96 dev nat64")
    print("ready")
    flows: dict[tuple[bytes, int], socket.socket] = {}
    while True:
        ready = select.select([device, *(flow.fileno() for flow in flows.values())], [], [])[0]
        for (inside, inside_port), flow in flows.items():
            if flow.fileno() in ready:
                payload, (host, port) = flow.recvfrom(2048)
                source = prefix + socket.inet_aton(host)
                os.write(device, udp_over_ipv6(source, inside, (port, inside_port), payload))
        packet = os.read(device, 2048) if device in ready else b""
        if len(packet) < 48 or packet[6] != socket.IPPROTO_UDP or packet[24:36] != prefix:
            continue
        inside_port, port = struct.unpack("!HH", packet[40:44])
        key = (packet[8:24], inside_port)
        if key not in flows and len(flows) < FLOW_LIMIT:
            flows[key] = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        if key in flows:
            flows[key].sendto(packet[48:], (socket.inet_ntoa(packet[36:40]), port))


def slow_natpmp(public_address: str) -> None:
    """Takes 350 ms for each mapping. Clients retry after 250 ms, so they get two responses."""
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind(GATEWAY)
    server.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(GATEWAY[0]))
    announcement = struct.pack("!BBHI", 0, 128, 0, 0) + socket.inet_aton(public_address)
    server.sendto(announcement, ("224.0.0.1", 5350))
    print("ready")
    while True:
        request, client = server.recvfrom(1100)
        if request[:2] == b"\0\0":
            server.sendto(announcement, client)
        elif request[:2] == b"\0\1":
            time.sleep(0.35)
            server.sendto(struct.pack("!BBHI", 0, 129, 0, 0) + request[4:12], client)
            print("mapped")


def pcp(public_address: str) -> None:
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind(GATEWAY)
    print("ready")
    mapped_address = socket.inet_pton(socket.AF_INET6, f"::ffff:{public_address}")
    nonces: dict[bytes, bytes] = {}
    while True:
        request, client = server.recvfrom(1100)
        if request[:2] != b"\2\1" or len(request) != 60:
            # NAT-PMP's "unsupported version".
            server.sendto(struct.pack("!BBHI", 0, 129, 1, 0), client)
            continue
        nonce, internal_port = request[24:36], request[40:42]
        result = 0 if nonces.setdefault(internal_port, nonce) == nonce else NOT_AUTHORIZED
        header = bytes([2, 129, 0, result]) + request[4:8] + bytes(16)
        server.sendto(header + request[24:44] + mapped_address, client)


def udp_proxy(namespace: str) -> None:
    """Passes port 7777 to the loopback of a namespace, with one socket for each peer."""
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind(("0.0.0.0", 7777))
    inner: dict[tuple[str, int], socket.socket] = {}
    print("ready")
    while True:
        ready = select.select([server, *inner.values()], [], [])[0]
        for peer, end in inner.items():
            if end in ready:
                server.sendto(end.recv(65536), peer)
        if server in ready:
            datagram, peer = server.recvfrom(65536)
            if peer not in inner:
                with entered(namespace):
                    inner[peer] = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            inner[peer].sendto(datagram, ("127.0.0.1", 7777))


if __name__ == "__main__":
    DEVICES = {"nat64": nat64, "slow-natpmp": slow_natpmp, "pcp": pcp, "udp-proxy": udp_proxy}
    if len(sys.argv) != 3 or sys.argv[1] not in DEVICES:
        sys.exit(__doc__)
    DEVICES[sys.argv[1]](sys.argv[2])
