#!/usr/bin/python3
"""Runs a small mainline DHT of libtorrent's nodes, one on port 6881 of each address given.

They know only each other. Run it in a network namespace without a way out, as network-setups.py
does. Needs python3-libtorrent.
"""

import importlib
import signal
import sys
import time
from typing import Any

PORT = 6881
libtorrent: Any = importlib.import_module("libtorrent")


def start(address: str) -> Any:
    return libtorrent.session({
        "listen_interfaces": f"{address}:{PORT}", "enable_dht": True, "dht_bootstrap_nodes": "",
        "enable_upnp": False, "enable_natpmp": False, "enable_lsd": False,
        # The lab's routers with port mapping are in a network that libtorrent ignores.
        "dht_ignore_dark_internet": False,
    })  # fmt: skip


def known_count(session: Any) -> int:
    return len(session.save_state().get(b"dht state", {}).get(b"nodes", []))


def main() -> None:
    addresses = sys.argv[1:]
    sessions = [start(address) for address in addresses]
    while lonely := [each for each in sessions if known_count(each) < len(sessions) // 2]:
        for session in lonely:
            for address in addresses:
                session.add_dht_node((address, PORT))
        time.sleep(1)
    print("ready", flush=True)
    signal.pause()


if __name__ == "__main__":
    main()
