#!/usr/bin/env python3
# ruff: noqa: N999
"""Homes behind routers of every kind, on one machine: network namespaces, joined by a small internet.

usage:
  router-lab.py up [--name LAB] WORLD|PLACE...   makes it, and says how to enter each machine
  router-lab.py prove [--name LAB] [--silences 25,35] [PLACE...]
                                                 classifies the routers by sending through them
  router-lab.py renumber [--name LAB] PLACE      its router gets another outer address and ports
  router-lab.py cut|join [--name LAB] PLACE      takes its cable to the internet away, or back
  router-lab.py delay [--name LAB] MILLISECONDS  IPv4 takes so long from place to place
  router-lab.py down [--name LAB]                ends what runs in it, and removes it

A PLACE is NAME=KIND[+EXTRA...][:MACHINES], such as anna=cone:2 or bert=symmetric+30s. Kinds:
  open        a host with a public address
  cone        one outer port for all peers; lets in answers of those that were written to
  full-cone   one outer port for all peers; lets in anybody who writes to it
  symmetric   another outer port for each peer; lets in answers
  carrier     two cone routers in a row
  firewall    a public address behind a router that lets in answers
  ipv6        the same, with IPv6 alone
Extras:
  30s         the router forgets who was written to after 30 s of silence, not after 2 min
  ipv6        a public IPv6 address besides, behind a firewall if there is a router
  upnp        the router opens ports for those who ask by UPnP (miniupnpd)
  natpmp      the same by NAT-PMP and PCP
  pcp         the same by PCP alone
A WORLD is one of: WORLDS

Needs root, iproute2 and nftables. Nothing leaves the namespaces: none of them has a way out.
"""
import argparse
import contextlib
import json
import os
import select
import signal
import socket
import sys
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import output_of
from lab.errors import Failure, Unavailable
from lab.namespaces import end_processes, entered, inside, ip, open_tunnel, veth

WORLDS = {
    "two-cones": "meet=open anna=cone bert=cone",
    "symmetric-holders": "meet=open anna=cone bert=symmetric carl=symmetric",
    "two-symmetric": "meet=open anna=symmetric bert=symmetric",
    "two-carriers": "meet=open anna=carrier bert=carrier",
    "two-ipv6": "meet=open+ipv6 anna=ipv6 bert=ipv6",
    "one-home": "anna=cone:2",
    "open-port": "meet=open anna=cone+upnp+natpmp bert=symmetric",
    "every-kind": "meet=open+ipv6 cone=cone full=full-cone hard=symmetric deep=carrier"
    " wall=firewall brief=cone+30s six=ipv6 both=symmetric+ipv6",
}
KINDS = ("open", "cone", "full-cone", "symmetric", "carrier", "firewall", "ipv6")
EXTRAS = ("30s", "ipv6", "upnp", "natpmp", "pcp")
RUN = Path("/run/router-lab")
# Those who are asked by `prove`: addresses of the internet itself.
WITNESSES = {
    socket.AF_INET: ("192.0.2.1", "192.0.2.2", "192.0.2.3"),
    socket.AF_INET6: ("2001:db8:ffff::1", "2001:db8:ffff::2", "2001:db8:ffff::3"),
}
ANSWER_SECONDS = 0.3


# MARK: places


@dataclass(frozen=True)
class Place:
    """A host or a home, and its part of the address space."""

    name: str
    kind: str
    extras: frozenset[str]
    machine_count: int
    index: int
    # Grows when the router is renumbered.
    generation: int = 0

    @staticmethod
    def read(text: str, index: int) -> "Place":
        name, _, rest = text.partition("=")
        words, _, count = rest.partition(":")
        kind, *extras = words.split("+")
        if not name.isalnum() or kind not in KINDS or not set(extras) <= set(EXTRAS):
            raise Failure(f"{text}: say NAME=KIND, with a kind of {', '.join(KINDS)}")
        if not (count or "1").isdecimal() or not 1 <= int(count or 1) <= 100:
            raise Failure(f"{text}: a home has 1 to 100 machines")
        if kind == "open" and count not in ("", "1"):
            raise Failure(f"{text}: an open host is one machine")
        return Place(name, kind, frozenset(extras), int(count or 1), index)

    @property
    def has_router(self) -> bool:
        return self.kind != "open"

    @property
    def has_ipv4(self) -> bool:
        return self.kind != "ipv6"

    @property
    def has_ipv6(self) -> bool:
        return self.kind == "ipv6" or "ipv6" in self.extras

    @property
    def opens_ports(self) -> bool:
        return bool(self.extras & {"upnp", "natpmp", "pcp"})

    @property
    def machines(self) -> list[str]:
        return [self.name + (str(n + 1) if n else "") for n in range(self.machine_count)]

    @property
    def network(self) -> str:
        """The first three bytes of its public IPv4 addresses. They are of those kept for documents
        and measurements; miniupnpd refuses these, so its router gets some that nobody routes."""
        if self.opens_ports:
            return f"25.{self.index}.0"
        if self.index < 2:
            return ("203.0.113", "198.51.100")[self.index]
        return f"198.{18 + self.index % 2}.{self.index // 2}"

    @property
    def network6(self) -> str:
        return f"2001:db8:{self.index:x}"

    @property
    def outer(self) -> str:
        """The IPv4 address that others see; of a firewall, that of its first machine."""
        return f"{self.network}.{130 if self.kind == 'firewall' else 2 + self.generation}"

    @property
    def edge(self) -> str:
        """The namespace that the cable to the internet ends in."""
        return self.name + {"open": "", "carrier": "-carrier"}.get(self.kind, "-router")

    @property
    def namespaces(self) -> list[str]:
        routers = [self.name + "-router"] if self.has_router else []
        return self.machines + routers + ([self.edge] if self.kind == "carrier" else [])

    def address6(self, machine: int) -> str:
        return f"{self.network6}:1::{machine + 2:x}" if self.has_router else f"{self.network6}::2"

    def address(self, machine: int) -> str:
        """The IPv4 address of a machine, as it sees itself."""
        if self.kind == "open":
            return self.outer
        return f"{self.inner}.{machine + (130 if self.kind == 'firewall' else 2)}"

    @property
    def inner(self) -> str:
        # Every home has the same network, as they do.
        return self.network if self.kind == "firewall" else "192.168.1"


@dataclass
class World:
    """The namespaces of one world."""

    name: str
    places: list[Place]

    @property
    def state(self) -> Path:
        return RUN / f"{self.name}.json"

    def save(self) -> None:
        RUN.mkdir(exist_ok=True)
        rows = [vars(place) | {"extras": sorted(place.extras)} for place in self.places]
        self.state.write_text(json.dumps(rows))

    @staticmethod
    def load(name: str) -> "World":
        lab = World(name, [])
        try:
            rows = json.loads(lab.state.read_text())
        except FileNotFoundError:
            raise Failure(f"there is no laboratory {name}: begin with `up`") from None
        lab.places = [Place(**row | {"extras": frozenset(row["extras"])}) for row in rows]
        return lab

    def place(self, name: str) -> Place:
        for place in self.places:
            if place.name == name:
                return place
        raise Failure(f"there is no {name}, only {', '.join(p.name for p in self.places)}")

    def full(self, namespace: str) -> str:
        return f"{self.name}-{namespace}"

    def shell(self, namespace: str, script: str) -> None:
        """Runs lines of sh(1) in a namespace."""
        output_of(*inside(self.full(namespace)), "sh", "-e", text=script)


# MARK: making it


def up(lab: World) -> None:
    if lab.state.exists():
        raise Failure(f"there is a laboratory {lab.name} already: end it with `down` first")
    lab.save()
    namespaces = ["internet"] + [n for place in lab.places for n in place.namespaces]
    lines = [f"netns add {lab.full(name)}" for name in namespaces]
    for place in lab.places:
        lines += cables(lab, place)
    try:
        ip(*lines)
        scripts = [("internet", internet(lab.places))]
        for place in lab.places:
            scripts += setup_scripts(place)
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda pair: lab.shell(*pair), scripts))
    except BaseException:
        down(lab)
        raise


def cables(lab: World, place: Place) -> list[str]:
    """What joins the namespaces of a place with each other and with the internet."""

    def cable(one: str, interface: str, other: str, port: str) -> str:
        return veth(lab.full(one), interface, lab.full(other), port)

    if not place.has_router:
        return [cable(place.name, "eth0", "internet", f"port{place.index}")]
    lines = [cable(place.edge, "wan", "internet", f"port{place.index}")]
    if place.kind == "carrier":
        lines.append(cable(place.name + "-router", "wan", place.edge, "inside"))
    return lines + [
        cable(machine, "eth0", place.name + "-router", f"lan{number}")
        for number, machine in enumerate(place.machines)]


def ip_batch(lines: list[str]) -> str:
    return "ip -batch - << END\n" + "\n".join(lines) + "\nEND\n"


# An address of IPv6 is there at once, without asking the neighbours first.
PREPARE = """
for file in /proc/sys/net/ipv6/conf/*/accept_dad; do echo 0 > $file; done
"""
FORWARD = PREPARE + """
echo 1 > /proc/sys/net/ipv4/ip_forward
echo 1 > /proc/sys/net/ipv6/conf/all/forwarding
"""


# A cable that is cut loses what it carries, and neither end notices.
CUTS = """nft -f - << END
table inet cables {
  set cut { type ifname; }
  chain in { type filter hook prerouting priority -400; iifname @cut drop; }
  chain out { type filter hook postrouting priority 400; oifname @cut drop; }
}
END
"""


def internet(places: list[Place]) -> str:
    lines = ["link set lo up"]
    lines += [f"address add {address}/32 dev lo" for address in WITNESSES[socket.AF_INET]]
    lines += [f"address add {address}/128 dev lo" for address in WITNESSES[socket.AF_INET6]]
    for place in places:
        port, half = f"port{place.index}", 25 if place.kind == "firewall" else 24
        if place.has_ipv4:
            lines.append(f"address add {place.network}.1/{half} dev {port}")
        if place.has_ipv6:
            lines.append(f"address add {place.network6}::1/64 dev {port}")
        lines.append(f"link set {port} up")
        if place.kind == "firewall":
            lines.append(f"route add {place.network}.128/25 via {place.network}.2")
        if place.has_ipv6 and place.has_router:
            lines.append(f"route add {place.network6}:1::/64 via {place.network6}::2")
    return FORWARD + ip_batch(lines) + CUTS


def setup_scripts(place: Place) -> list[tuple[str, str]]:
    """For each namespace of a place, the script that sets it up."""
    scripts = []
    for number, machine in enumerate(place.machines):
        lines = ["link set lo up", "link set eth0 up"]
        if place.kind == "open":
            lines += outer_lines(place, "eth0")
        else:
            if place.has_ipv4:
                bits, gateway = (25, 129) if place.kind == "firewall" else (24, 1)
                lines += [f"address add {place.address(number)}/{bits} dev eth0",
                          f"route add default via {place.inner}.{gateway}"]
            if place.has_ipv6:
                lines += [f"address add {place.address6(number)}/64 dev eth0",
                          f"route add default via {place.network6}:1::1"]
        scripts.append((machine, PREPARE + ip_batch(lines)))
    if place.has_router:
        scripts.append((place.name + "-router", router(place)))
    if place.kind == "carrier":
        lines = ["link set lo up", "link set wan up", "link set inside up",
                 "address add 100.64.0.1/24 dev inside", *outer_lines(place, "wan")]
        scripts.append((place.edge, FORWARD + ip_batch(lines) + rules(place, ["100.64.0.2"])))
    return scripts


def outer_lines(place: Place, interface: str) -> list[str]:
    lines = []
    if place.has_ipv4:
        outer = f"{place.network}.2/25" if place.kind == "firewall" else f"{place.outer}/24"
        lines = [f"address add {outer} dev {interface}",
                 f"route add default via {place.network}.1"]
    if place.has_ipv6:
        lines += [f"address add {place.network6}::2/64 dev {interface}",
                  f"route add default via {place.network6}::1"]
    return lines


def router(place: Place) -> str:
    """That of a home."""
    lines = ["link set lo up", "link add lan type bridge mcast_snooping 0",
             "link set lan up", "link set wan up"]
    for number in range(place.machine_count):
        lines += [f"link set lan{number} master lan", f"link set lan{number} up"]
    if place.has_ipv4:
        bits, gateway = (25, 129) if place.kind == "firewall" else (24, 1)
        lines.append(f"address add {place.inner}.{gateway}/{bits} dev lan")
    if place.has_ipv6:
        lines.append(f"address add {place.network6}:1::1/64 dev lan")
    if place.kind == "carrier":
        lines += ["address add 100.64.0.2/24 dev wan", "route add default via 100.64.0.1"]
    else:
        lines += outer_lines(place, "wan")
    machines = [place.address(number) for number in range(place.machine_count)]
    script = FORWARD + ip_batch(lines) + rules(place, machines)
    return script + (opener(place.extras) if place.opens_ports else "")


def opener(extras: frozenset[str]) -> str:
    """Starts miniupnpd, which ends with the laboratory. Its table has the names that it expects; the
    router's own rules let through what it translates."""
    upnp, natpmp = ("yes" if words & extras else "no" for words in ({"upnp"}, {"natpmp", "pcp"}))
    # The two share a port and a switch; the first byte of NAT-PMP is 0.
    deaf = "" if "natpmp" in extras else "udp dport 5351 @th,64,8 0 drop;"
    return f"""
nft -f - << END
table inet filter {{
  chain miniupnpd {{ }}
  chain deaf {{ type filter hook input priority -1; {deaf} }}
  chain prerouting_miniupnpd {{ }}
  chain postrouting_miniupnpd {{ }}
  chain open {{ type nat hook prerouting priority -101; jump prerouting_miniupnpd; }}
  chain translate {{ type nat hook postrouting priority 99; jump postrouting_miniupnpd; }}
}}
END
settings=$(mktemp)
cat > $settings << END
ext_ifname=wan
listening_ip=lan
enable_upnp={upnp}
enable_natpmp={natpmp}
secure_mode=yes
uuid=5ec2a1c0-7e57-4ab0-8000-000000000001
allow 1024-65535 0.0.0.0/0 1024-65535
deny 0-65535 0.0.0.0/0 0-65535
END
miniupnpd -f $settings -P $settings.pid
rm $settings
"""


def rules(place: Place, machines: list[str]) -> str:
    """What a router lets through and how it translates, for nft(8).

    What comes unasked is dropped without a word: an answer would tell the kernel to remember it, and
    a machine that writes to the same peer a moment later would get another port.
    """
    seconds = 30 if "30s" in place.extras else 120
    timeouts = "".join(
        f"echo {seconds} > /proc/sys/net/netfilter/nf_conntrack_{name}\n"
        for name in ("udp_timeout", "udp_timeout_stream"))
    translate = ""
    if place.kind == "symmetric":
        translate = "masquerade random,fully-random"
    elif place.kind in ("cone", "full-cone", "carrier"):
        # The outer port follows from machine and port alone, and is never the same as inside. A rule
        # without a port would keep it only until two machines use the same one.
        translate = "\n".join(
            f"meta l4proto udp ip saddr {address} masquerade to"
            f" :udp sport ^ {0x4000 + 0x400 * (place.generation % 15) + 16 * number + 16:#x}"
            for number, address in enumerate(machines)) + "\nmasquerade"
    full = place.kind == "full-cone"
    return timeouts + f"""nft -f - << END
table inet router {{
  map inside {{
    type inet_service : ipv4_addr . inet_service; flags dynamic,timeout; timeout {seconds}s;
  }}
  chain input {{
    type filter hook input priority 0; policy drop;
    iifname != "wan" accept
    ct state established,related accept
    meta l4proto {{ icmp, ipv6-icmp }} accept
  }}
  chain forward {{
    type filter hook forward priority 0; policy drop;
    iifname != "wan" accept
    ct state established,related accept
    ct status dnat accept
  }}
  chain translate {{
    type nat hook postrouting priority 100;
    oifname != "wan" return
    meta nfproto ipv6 return
    {translate}
  }}
  chain remember {{
    type filter hook postrouting priority 200;
    {'oifname "wan" meta l4proto udp ct direction original update @inside '
     '{ udp sport : ct original ip saddr . ct original proto-src }' if full else ''}
  }}
  chain open {{
    type nat hook prerouting priority -100;
    {'iifname "wan" dnat ip to udp dport map @inside' if full else ''}
  }}
}}
END
"""


# MARK: changing it


def renumber(lab: World, name: str) -> str:
    """Its router forgets all and gets another address, as after a restart."""
    old = lab.place(name)
    if old.kind in ("firewall", "ipv6"):
        raise Failure(f"{name} has a network of its own, which stays: renumber another place")
    new = replace(old, generation=old.generation + 1)
    if new.generation > 200:
        raise Failure(f"{name} had all the addresses of its network")
    interface = "wan" if new.has_router else "eth0"
    script = ip_batch([f"address del {old.outer}/24 dev {interface}"])
    # The rules change while there is no route. A flow that passed without them would stay
    # untranslated for as long as it kept sending.
    if new.has_router:
        inner = ["100.64.0.2"] if new.kind == "carrier" else [
            new.address(number) for number in range(new.machine_count)]
        script += "nft delete table inet router\n" + rules(new, inner)
    script += ip_batch([f"address add {new.outer}/24 dev {interface}",
                        f"route add default via {new.network}.1"])
    lab.shell(new.edge, script)
    lab.places[lab.places.index(old)] = new
    lab.save()
    return new.outer


def delay(lab: World, seconds: float) -> None:
    """Leads what the internet forwards through a process that holds it back: not every kernel has
    netem. The process ends with the laboratory."""
    with entered(lab.full("internet")):
        device = open_tunnel("far")
        if os.fork() == 0:
            os.closerange(0, 3)
            hold_back(device, seconds)
    lines = ["link set far txqueuelen 10000 up", "route add default dev far table 7"]
    lines += [f"rule add iif port{place.index} table 7" for place in lab.places]
    loose = "for file in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $file; done\n"
    lab.shell("internet", loose + ip_batch(lines))


def hold_back(device: int, seconds: float) -> None:
    waiting: deque[tuple[float, bytes]] = deque(maxlen=100_000)
    while True:
        left = max(0, waiting[0][0] - time.monotonic()) if waiting else None
        if select.select([device], [], [], left)[0]:
            waiting.append((time.monotonic() + seconds, os.read(device, 65_536)))
        while waiting and waiting[0][0] <= time.monotonic():
            os.write(device, waiting.popleft()[1])


def down(lab: World) -> None:
    listed = output_of("ip", "netns", "list").splitlines()
    names = [line.split()[0] for line in listed if line.startswith(lab.name + "-")]
    own = [name for name in names if name.removeprefix(lab.name + "-") in {
        "internet", *(n for place in lab.places for n in place.namespaces)}]
    for how in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(Failure):
            end_processes(*own, how=how, seconds=3)
    ip(*(f"netns del {name}" for name in own))
    lab.state.unlink(missing_ok=True)


# MARK: proving it


class Proof:
    """Sockets on a machine and on the internet, and what comes from one to the other."""

    def __init__(self, lab: World, place: Place, family: socket.AddressFamily) -> None:
        self.lab, self.place, self.family = lab, place, family

    def inside(self) -> socket.socket:
        any_address = "0.0.0.0" if self.family == socket.AF_INET else "::"
        return self.bound(self.place.machines[0], any_address)

    def witness(self, number: int) -> socket.socket:
        return self.bound("internet", WITNESSES[self.family][number])

    def bound(self, namespace: str, address: str) -> socket.socket:
        with entered(self.lab.full(namespace)):
            end = socket.socket(self.family, socket.SOCK_DGRAM)
            end.bind((address, 0))
            return end

    @staticmethod
    def sent(sender: socket.socket, address: tuple[str, int], receiver: socket.socket
             ) -> tuple[str, int] | None:
        """Who the receiver says that it was; nil where nothing came."""
        # An earlier probe may arrive late, after waiting for neighbor discovery.
        probe = os.urandom(16)
        sender.sendto(probe, address)
        while select.select([receiver], [], [], ANSWER_SECONDS)[0]:
            received, seen = receiver.recvfrom(100)
            if received == probe:
                return seen[0], seen[1]
        return None

    def ask(self, sender: socket.socket, witness: socket.socket) -> tuple[str, int]:
        # The first packets of a network that has just been made may get lost.
        tries = (self.sent(sender, witness.getsockname()[:2], witness) for _ in range(4))
        seen = next((answer for answer in tries if answer), None)
        if seen is None:
            raise Failure(f"{self.place.name} can't send to {witness.getsockname()[0]}")
        return seen

    def words(self) -> list[str]:
        version = "IPv4" if self.family == socket.AF_INET else "IPv6"
        return [self.place.name, version, f"seen with {self.mapping()}",
                f"lets in {self.filter()}", f"routers {self.router_count()}"]

    def mapping(self) -> str:
        # The last is another port of the same host. They stay open, so that no port is used twice.
        witnesses = [self.witness(number) for number in (0, 1, 2, 2)]
        # Two random ports can be equal by chance. A shared mapping shows for every sender.
        senders = [self.inside() for _ in range(3)]
        seen = [tuple(self.ask(sender, witness) for sender in senders) for witness in witnesses]
        with entered(self.lab.full(self.place.machines[0])):
            itself = socket.socket(self.family, socket.SOCK_DGRAM)
            itself.connect((WITNESSES[self.family][0], 1))
        if len(set(seen)) == 1:
            own = (itself.getsockname()[0], senders[0].getsockname()[1])
            return "own address" if seen[0][0] == own else "one port for all"
        return "a port for each" if len(set(seen)) == len(seen) else "some ports"

    def filter(self) -> str:
        inside, first = self.inside(), self.witness(0)
        seen = self.ask(inside, first)
        if self.sent(first, seen, inside) is None:
            return "nothing"
        if self.sent(self.witness(1), seen, inside):
            return "anybody"
        return "known hosts" if self.sent(self.witness(0), seen, inside) else "answers"

    def router_count(self) -> int:
        """One less than the hops that a datagram needs."""
        inside, witness = self.inside(), self.witness(0)
        option = (socket.IPPROTO_IP, socket.IP_TTL) if self.family == socket.AF_INET else (
            socket.IPPROTO_IPV6, socket.IPV6_UNICAST_HOPS)
        for hops in range(1, 9):
            inside.setsockopt(*option, hops)
            if self.sent(inside, witness.getsockname()[:2], witness):
                return hops - 1
        raise Failure(f"{self.place.name} is too far away")


def open_after(proofs: list[Proof], silences: list[float]) -> dict[tuple[int, float], bool]:
    """Whether answers still come after so many seconds without a word; all at the same time."""
    ends = []
    for number, proof in enumerate(proofs):
        for silence in silences:
            inside, witness = proof.inside(), proof.witness(0)
            seen = proof.ask(inside, witness)
            proof.sent(witness, seen, inside)
            ends.append((time.monotonic() + silence, number, silence, inside, witness, seen))
    found = {}
    for end, number, silence, inside, witness, seen in sorted(ends, key=lambda each: each[0]):
        time.sleep(max(0, end - time.monotonic()))
        found[number, silence] = Proof.sent(witness, seen, inside) is not None
    return found


def prove(lab: World, names: list[str], silences: list[float]) -> None:
    places = [lab.place(name) for name in names] or lab.places
    proofs = [Proof(lab, place, socket.AF_INET) for place in places if place.has_ipv4]
    proofs += [Proof(lab, place, socket.AF_INET6) for place in places if place.has_ipv6]
    found = open_after(proofs, silences)
    with ThreadPoolExecutor(16) as pool:
        for number, words in enumerate(pool.map(Proof.words, proofs)):
            words += [f"{silence:g} s {'open' if found[number, silence] else 'shut'}"
                      for silence in silences]
            print("; ".join(words), flush=True)


# MARK: the command


def describe(lab: World) -> None:
    """One line for each machine: name, where others see it by IPv4 and IPv6, how to enter it."""
    for place in lab.places:
        for number, machine in enumerate(place.machines):
            outer = place.outer if place.has_ipv4 else "-"
            outer6 = place.address6(number) if place.has_ipv6 else "-"
            print(f"{machine:10} {outer:16} {outer6:18} ip netns exec {lab.full(machine)} COMMAND")


def main() -> int:
    text = (__doc__ or "").replace("WORLDS", ", ".join(WORLDS))
    parser = argparse.ArgumentParser(
        description=text, formatter_class=argparse.RawDescriptionHelpFormatter, usage="see below")
    parser.add_argument(
        "verb", choices=["up", "prove", "renumber", "cut", "join", "delay", "down"])
    parser.add_argument("words", nargs="*")
    parser.add_argument("--name", default="lab")
    parser.add_argument("--silences", default="")
    options = parser.parse_intermixed_args()
    try:
        act(options)
    except (Failure, Unavailable, OSError) as error:
        print(f"router-lab: {error}", file=sys.stderr)
        return 1
    return 0


def act(options: argparse.Namespace) -> None:
    if options.verb == "up":
        words = [part for word in options.words for part in WORLDS.get(word, word).split()]
        lab = World(options.name, [Place.read(word, n) for n, word in enumerate(words)])
        names = [name for place in lab.places for name in place.namespaces]
        if not words or len(set(names)) < len(names) or len(words) > 200:
            raise Failure("say what is in it: 1 to 200 places, each with a name of its own")
        up(lab)
        return describe(lab)
    lab = World.load(options.name)
    if options.verb == "prove":
        silences = [float(word) for word in options.silences.split(",") if word]
        return prove(lab, options.words, silences)
    if options.verb == "down":
        return down(lab)
    if options.verb == "delay":
        if len(options.words) != 1 or not options.words[0].isdecimal():
            raise Failure("say how many milliseconds a packet takes, one way")
        return delay(lab, int(options.words[0]) / 1000)
    for name in options.words:
        if options.verb == "renumber":
            print(renumber(lab, name))
        else:
            change = "add" if options.verb == "cut" else "delete"
            port = f"port{lab.place(name).index}"
            lab.shell("internet", f"nft {change} element inet cables cut '{{ {port} }}'")
    return None


if __name__ == "__main__":
    sys.exit(main())
