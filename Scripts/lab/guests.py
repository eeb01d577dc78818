"""Virtual machines and containers behind a NAT inside their host."""

import os
import sys
import threading
from dataclasses import dataclass
from typing import Literal

from lab import PACKAGE
from lab.core import Lab
from lab.nodes import PORT
from lab.waiting import wait_for


@dataclass(frozen=True)
class Guest:
    """How a host connects its guest. As in Docker and Lima, all guests have the same address."""

    # How the host's UDP port leads to the guest. Through the proxy, peers come from loopback.
    port: Literal["closed", "forwarded", "proxied"] = "closed"
    has_random_ports: bool = False


def add_guest(lab: Lab, name: str, host: str, guest: Guest, rules: str = "") -> None:
    """Adds a machine inside `host`, with further postrouting `rules`."""
    lab.add_machine(name)
    lab.connect((host, "docker0", "172.17.0.1/16"), (name, "eth0", "172.17.0.2/16"))
    lab.shell(name, "ip route add default via 172.17.0.1")
    lab.shell(host, "echo 1 > /proc/sys/net/ipv4/ip_forward")
    forward = f'iifname "eth0" udp dport {PORT} dnat to 172.17.0.2'
    lab.nft(host, f"""table ip docker {{
  chain inbound {{
    type nat hook prerouting priority -100; {forward if guest.port == "forwarded" else ""}
  }}
  chain outbound {{
    type nat hook postrouting priority 100
    oifname "eth0" ip saddr 172.17.0.2 masquerade {"fully-random" if guest.has_random_ports else ""}
    {rules}
  }}
}}""")
    if guest.port == "proxied":
        script = [sys.executable, "-u", str(PACKAGE / "network_devices.py")]
        lab.spawn(host, f"{name}-proxy", [*script, "udp-proxy", lab.namespace(name)])
        wait_for("the proxy", lambda: "ready" in lab.log(f"{name}-proxy"))
    run = lab.run_directories[name] = lab.directory / f"{name}-run"
    run.mkdir()
    (run / ".containerenv").touch()


def report_as_host(lab: Lab, name: str, words: str) -> None:
    """Writes a guest's /run/bored-host, and keeps it fresh until the lab ends."""
    report, has_ended = lab.run_directories[name] / "bored-host", threading.Event()
    report.with_suffix(".new").write_text(words)
    report.with_suffix(".new").replace(report)

    def refresh() -> None:
        while not has_ended.wait(5):
            os.utime(report)

    thread = threading.Thread(target=refresh)
    thread.start()
    lab.cleanup.callback(thread.join)
    lab.cleanup.callback(has_ended.set)
