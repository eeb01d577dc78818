#!/usr/bin/env python3
"""Checks from outside that a new installation is private, and that an upgraded one is as it was.

usage: Scripts/integration/test-private.py BORED [PROGRAM_OF_9e15c7a]

The package runs under systemd, beside a stranger's node and behind a router that maps ports and
records every packet. The earlier package is made by that commit's own scripts, by default with
BORED in it. Needs root and the repository's history.
"""

import re
import shutil
import socket
import struct
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT, package
from lab.commands import attempt, last_json, output_of
from lab.core import Lab
from lab.errors import Unavailable, expect
from lab.isolation import isolated
from lab.namespaces import entered
from lab.publisher import Publisher, llama
from lab.switch import ROUTER
from lab.systemd import Host, swift_runtime
from lab.waiting import until

EARLIER = "9e15c7a"
ASK = "bored prompt Hi --raw --model diary --max-tokens 1 --json"
ALL_PROTOCOLS, IPV4, IPV6, TCP, UDP = 3, 0x0800, 0x86DD, 6, 17


class Router:
    """Answers NAT-PMP (RFC 6886), and notes the TCP and UDP packets on the LAN."""

    def __init__(self) -> None:
        # The port and the lifetime of each computer's mapping, by address.
        self.mappings: dict[str, tuple[int, int]] = {}
        # The sender's number on the switch, the protocol and the destination port.
        self.packets: list[tuple[int, int, int]] = []
        self.server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.server.bind((ROUTER, 5351))
        self.tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ALL_PROTOCOLS))
        for work in (self.answer, self.listen):
            threading.Thread(target=work, daemon=True).start()

    def answer(self) -> None:
        while True:
            request, sender = self.server.recvfrom(1500)
            if request[0] != 0:
                self.server.sendto(struct.pack("!BBHI", 0, 128 + request[1], 1, 1), sender)
            elif request[1] == 0:
                self.server.sendto(struct.pack("!BBHI4B", 0, 128, 0, 1, 25, 1, 0, 2), sender)
            else:
                port, _, seconds = struct.unpack("!HHI", request[4:12])
                self.mappings[sender[0]] = port, seconds
                self.server.sendto(struct.pack("!BBHIHHI", 0, 129, 0, 1, port, port, seconds), sender)

    def listen(self) -> None:
        while True:
            frame = self.tap.recv(100)
            (kind,) = struct.unpack("!H", frame[12:14])
            if kind in (IPV4, IPV6):
                protocol, header = (frame[23], 4 * (frame[14] & 15)) if kind == IPV4 else (frame[20], 40)
                if protocol in (TCP, UDP):
                    (port,) = struct.unpack_from("!H", frame, 14 + header + 2)
                    self.packets.append((frame[11], protocol, port))

    def maps(self, computer: Host) -> bool:
        return self.mappings.get(computer.address, (0, 0))[1] > 0

    def sent_by(self, computer: Host) -> set[tuple[int, int]]:
        return {(p, port) for who, p, port in self.packets if who == computer.computer.number}


class Street:
    def __init__(self, lab: Lab, router: Router, hub: Publisher) -> None:
        self.router, self.hub, self.share = router, hub, lab.directory / "share"
        self.share.mkdir()
        shutil.copy(lab.bored, self.share / "bored")
        shared = [self.share, *swift_runtime(lab.bored)]
        self.desk, self.laptop, self.old, self.stranger = (
            Host(lab, name, hub.url, shared) for name in ("desk", "laptop", "old", "stranger"))
        package.build(lab.bored, self.share)
        self.install = f"sudo apt-get install --yes --reinstall {self.share}/bored_0*.deb"
        self.stranger.run(f"sudo ln -s {self.share}/bored /usr/local/bin")
        self.stranger.start("bored node --run always", "node.log")

    def can(self, computer: Host, port: int = 7777, seconds: int = 2) -> list[str]:
        """What the stranger can do with a computer's model, at one of its ports."""
        data = f"visit-{computer.name}-{port}"
        way = f"--peer {computer.address}:{port} --wait {seconds} --data {data}"
        said = self.stranger.attempt(f"""rm -rf {data}
            bored health --json {way}; {ASK} {way}; bored model list --json --data {data}""").stdout
        signs = {"list": '"nodes":', "run": '"ids":', "download": '"name":"diary"[^\\n]*"piecesHere"'}
        return [what for what, sign in signs.items() if re.search(sign, said)]

    def check_private(self, computer: Host, when: str) -> None:
        # The API server has a port of its own for the mesh.
        sockets = computer.run("ss --udp --all --numeric --no-header").splitlines()
        ports = {int(line.split()[3].rpartition(":")[2]) for line in sockets}
        expect(7777 in ports and 5353 not in ports, f"{when}, the open ports are {ports}")
        with ThreadPoolExecutor() as pool:
            seen = [what for can in pool.map(lambda p: self.can(computer, p), ports) for what in can]
        expect(not seen, f"{when}, a stranger can {seen}")
        sent = self.router.sent_by(computer) - {(TCP, self.hub.server_port)}
        expect(not sent, f"{when}, {computer.name} has sent to these protocols and ports: {sent}")
        expect(not self.router.maps(computer), f"{when}, the router maps a port")
        status = computer.run("bored status")
        expect("Only this computer's users" in status, f"{when}: {status}")

    def forget_packets(self, computer: Host) -> None:
        """Waits until a computer has said its goodbyes, of which the API server's come last."""
        def is_silent() -> bool:
            self.router.packets[:] = [p for p in self.router.packets if p[0] != computer.computer.number]
            time.sleep(2)
            return not self.router.sent_by(computer)

        until(f"{computer.name} is silent", is_silent)

    def new_installation(self) -> None:
        desk, laptop = self.desk, self.laptop
        desk.run(f"{self.install} && sudo bored service set --run always")
        self.check_private(desk, "after the installation")
        desk.run(f"bored pull family/diary --name diary && bored model load diary && {ASK}")
        self.check_private(desk, "after a pull and a pin")
        # Without its node, the API server has even more reason to look for others.
        desk.run("sudo systemctl stop bored-node && sleep 3 && sudo systemctl start bored-node")

        laptop.run(self.install)
        self.check_private(desk, "after a restart")
        shown = desk.run("TERM=xterm script --quiet --return --command 'bored invite' /dev/null")
        code = re.findall(r"bored join ([\d-]{,30})\s", shown)
        expect(code, f"there is no short code in {shown}")
        laptop.run(f"bored join {code[0]} && {ASK} --wait 60")
        until("the router maps a member's port", lambda: self.router.maps(desk))
        expect(not self.can(desk), "a stranger can use a member of a fleet")

        desk.run("bored leave")
        self.forget_packets(desk)
        self.check_private(desk, "after leaving")
        desk.run("bored model load diary && bored invite --guest")
        until("a guest is served", lambda: "run" in self.can(desk, seconds=20))
        desk.run("""set -e; bored leave
            echo BORED_SWARM=public | sudo tee -a /etc/bored/node.env
            sudo bored service set --threads 1; bored model load diary""")
        until("a named swarm is served", lambda: "run" in self.can(desk, seconds=20))
        expect("have not chosen" not in desk.run("bored status"), "a named swarm counts as no choice")
        desk.run("""set -e; sudo sed -i 's/^BORED_SWARM=.*/BORED_PEERS=127.0.0.1:9/' /etc/bored/node.env
            sudo bored service set --threads 2""")
        left = " ".join(desk.run("bored leave").split())
        expect("node.env names" in left, f"a named peer keeps it open, but leave says: {left}")
        print("A new installation talks to nobody until it is told to")

    def keys_of_the_service(self) -> None:
        """The owner's account can't read these files."""
        laptop = self.laptop
        laptop.run("bored page --share --no-browser; echo junk | sudo tee /var/lib/bored/phone-key")
        status = laptop.attempt("bored status")
        expect(status.returncode == 1 and "phone-key is missing or" in status.stdout, str(status))
        laptop.run("bored page --unshare && bored leave")
        token = until("the web UI is back", lambda: laptop.attempt("bored page --no-browser").stdout)
        invite = package.curl("/mesh/invite", {}) + f" -H 'X-Owner-Token: {token.split('=')[-1].strip()}'"
        until("the web UI creates a fleet", lambda: "shortCode" in laptop.attempt(invite).stdout)
        refusal = laptop.attempt("bored fleet invite --name van").stderr
        expect("with sudo" in refusal, refusal)
        laptop.run("sudo bored fleet invite --name van")
        expect(not laptop.run("sudo find /var/lib/bored/fleet ! -user bored"), "root owns the key")
        print("The owner's commands reach the service's keys")

    def upgrade(self, earlier: str) -> None:
        old = self.old
        old.run(f"""set -e; sudo apt-get install --yes {earlier}
            sudo bored service set --run always
            bored pull family/diary --name diary; bored model load diary""")
        for when in ("before", "after"):
            until(f"a stranger is served {when} the upgrade",
                  lambda: self.can(old, seconds=20) == ["list", "run", "download"])
            old.run(self.install)
        until("the router maps its port", lambda: self.router.maps(old))
        status = " ".join(old.attempt("bored status").stdout.split())
        expect("have not chosen that. To close it, run bored leave." in status, status)
        expect("have not chosen that" in old.attempt("bored doctor").stdout, "doctor is silent")
        mesh = "curl --silent http://127.0.0.1:7777/mesh"
        until("the web UI says so too", lambda: "closeCommand" in old.attempt(mesh).stdout)
        old.run(f"bored leave && {self.install}")
        self.forget_packets(old)
        self.check_private(old, "after closing it, and another upgrade")
        expect(last_json(old.run(ASK))["ids"], "the owner's prompt has no response")
        print("An upgraded computer serves whom it served, and says how to close it")


def earlier_package(lab: Lab, folder: Path) -> str:
    sources = lab.directory / EARLIER
    sources.mkdir()
    export = 'git -C "$0" archive "$1" Makefile Packaging | tar -x -C "$2"'
    output_of("sh", "-c", export, ROOT, EARLIER, sources)
    build = ("env", "COMPRESSION=none", "VERSION=0.2.0", sources / "Packaging/deb.sh")
    return output_of(*build, Path(sys.argv[-1]).resolve(), folder / "earlier").strip()


def prepare() -> None:
    expect(len(sys.argv) in (2, 3), str(__doc__))
    if attempt("git", "-C", ROOT, "cat-file", "-e", EARLIER).returncode:
        raise Unavailable(f"a clone with commit {EARLIER}")


def test(lab: Lab) -> None:
    with entered(lab.switch.namespace):
        router, hub = Router(), Publisher(ROUTER)
    hub.publish("family/diary", llama(1, "", inner_size=64))
    street = Street(lab, router, hub)
    try:
        street.new_installation()
        street.keys_of_the_service()
        # Open computers would find each other, and serve each other's models.
        street.desk.shut_down()
        street.upgrade(earlier_package(lab, street.share))
    except Exception:
        package.print_logs([street.laptop, street.old])
        raise


if __name__ == "__main__":
    tools = ("/lib/systemd/systemd", "apt-get", "curl", "dpkg-shlibdeps", "git", "script", "sudo")
    with isolated(*tools, prepare=prepare, in_memory=True), Lab(Path(sys.argv[1])) as lab:
        test(lab)
