#!/usr/bin/python3
"""Announces addresses without a node under a curated swarm's hash, in the lab's mainline DHT.

usage: false_announcements.py CURATOR_KEY ADDRESS...

Prints how many addresses the DHT then lists. Run it in the namespace of mainline_nodes.py.
"""

import hashlib
import os
import socket
import sys
import time
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.mainline import MAINLINE_HOSTS
from lab.mainline_nodes import PORT, libtorrent


def ask(own: socket.socket, host: str, method: str, **arguments: object) -> Any:
    query = {"t": "aa", "y": "q", "q": method, "ro": 1, "a": {"id": os.urandom(20), **arguments}}
    for _ in range(20):
        own.sendto(libtorrent.bencode(query), (host, PORT))
        try:
            while (reply := own.recvfrom(4096))[1][0] != host:
                pass
            return libtorrent.bdecode(reply[0])[b"r"]
        except TimeoutError:
            # libtorrent drops the queries that exceed its upload limit.
            continue
    sys.exit(f"{host} does not respond")


def main() -> None:
    key = bytes.fromhex(sys.argv[1])
    day = (int(time.time()) + int.from_bytes(key[:2], "big")) // 86_400
    info_hash = hashlib.blake2b(
        key + day.to_bytes(8, "little"), digest_size=32, person=b"bored rendezvous").digest()[:20]
    listed: set[bytes] = set()
    for address in sys.argv[2:] + sys.argv[2:3]:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as own:
            own.bind((address, 7778))
            own.settimeout(0.5)
            for host in MAINLINE_HOSTS:
                reply = ask(own, host, "get_peers", info_hash=info_hash)
                listed.update(reply.get(b"values", []))
                ask(own, host, "announce_peer", info_hash=info_hash, port=7778, token=reply[b"token"])
    print(len(listed))


if __name__ == "__main__":
    main()
