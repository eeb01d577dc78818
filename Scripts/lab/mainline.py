"""Adds a small mainline DHT to a lab."""

from lab import PACKAGE
from lab.commands import attempt
from lab.core import Lab
from lab.errors import Unavailable
from lab.namespaces import ip
from lab.waiting import wait_for

MAINLINE_HOSTS = [f"198.19.{number}.2" for number in range(224, 240)]


def add_addresses(lab: Lab, hosts: list[str]) -> None:
    ip(*(f"address add {host}/32 dev eth0" for host in hosts), namespace=lab.namespace("dht"))


def start_mainline(lab: Lab, *places: str) -> list[str]:
    """Creates the places beside a DHT of libtorrent's nodes. Returns the options that use it."""
    if attempt("/usr/bin/python3", "-c", "import libtorrent").returncode:
        raise Unavailable("python3-libtorrent")
    lab.build("dht=open", *places)
    add_addresses(lab, MAINLINE_HOSTS)
    lab.shell("internet", f"ip route add 198.19.224.0/20 via {lab.public_ipv4('dht')}")
    lab.spawn("dht", "dht", [str(PACKAGE / "mainline_nodes.py"), *MAINLINE_HOSTS])
    wait_for("the DHT to form", lambda: "ready" in lab.log("dht"), 120)
    lab.environment.pop("BORED_SWARM", None)
    return ["--dht-router", f"{MAINLINE_HOSTS[0]}:6881"]
