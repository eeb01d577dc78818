#!/usr/bin/env python3
"""Checks BoredMesh on the networks that people really have, each rebuilt in network namespaces.

Most setups give two machines half of a model each and send a prompt from both, so clients must
reach both nodes and the nodes each other. `meet` is a public, dual-stack node without layers.

Needs root, iproute2 and nftables; some setups also need miniupnpd, conntrack, avahi-daemon or
python3-libtorrent. No packet leaves the namespaces. The exit code is 0 if all pass, 1 if one fails,
and 77 if one cannot be built here.
"""

import itertools
import json
import os
import signal
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import PACKAGE
from lab.commands import Process
from lab.core import Lab, command
from lab.errors import Failure, require
from lab.guests import Guest, add_guest
from lab.mainline import start_mainline
from lab.nodes import PORT, Node
from lab.setups import check_prompts, main, setup
from lab.waiting import wait_for

HOST_FIREWALL = """table inet host {
  chain input {
    type filter hook input priority 0; policy drop
    iifname "lo" accept; ct state established,related accept
    meta l4proto { icmp, ipv6-icmp, igmp } accept; udp dport 5353 accept
  }
}"""


# MARK: steps that setups share


def build(lab: Lab, *places: str) -> None:
    """Creates the places beside `meet`, and `probe`, a public host without a node."""
    if any(word in place for place in places for word in ("upnp", "natpmp", "pcp")):
        require("miniupnpd")
    lab.build("meet=open+ipv6", "probe=open+ipv6", *places)
    lab.start_node("meet")


def start_half(lab: Lab, machine: str, *options: str, ipv6: bool = False) -> Node:
    return lab.start_node(machine, "--layers", "3", "--peer", lab.endpoint("meet", ipv6), *options)


def check_pair(lab: Lab, *machines: str) -> None:
    for machine in machines or ("anna", "bert"):
        start_half(lab, machine)
    check_prompts(lab, *machines)


def check_recovery(lab: Lab, seconds: int = 40) -> str:
    start = time.monotonic()
    while True:
        try:
            check_prompts(lab)
            return f"recovered in {time.monotonic() - start:.0f} s"
        except Failure:
            if time.monotonic() - start > seconds:
                raise


def prove_public(lab: Lab, machine: str, endpoint: str | None = None) -> None:
    """An unsolicited handshake makes the node announce that it is publicly reachable."""
    node = lab.nodes[machine]
    arguments = ("--peer", endpoint or lab.endpoint(machine), "--wait", "1")
    wait_for(f"{machine}'s port to open", lambda: node.id in lab.reached("probe", *arguments))
    wait_for(f"{machine} to notice", lambda: " reach " in node.log and "can call" in node.log)


def replace_nat(lab: Lab, router: str, rule: str) -> None:
    lab.nft(router, f"""flush chain inet router translate
add rule inet router translate oifname "wan" meta nfproto ipv4 {rule}""")


def isolate_clients(lab: Lab, router: str) -> None:
    lab.shell(router, "for port in lan0 lan1; do bridge link set dev $port isolated on; done")


def restart_upnp(lab: Lab, router: str) -> None:
    """Reboots a router's miniupnpd, which loses its mappings and tells nobody."""
    for pid in lab.shell(router, f"ip netns pids {lab.namespace(router)}").split():
        name = Path(f"/proc/{pid}/comm")
        if name.exists() and name.read_text() == "miniupnpd\n":
            os.kill(int(pid), signal.SIGKILL)
    chains = ("miniupnpd", "prerouting_miniupnpd", "postrouting_miniupnpd")
    lab.nft(router, "\n".join(f"flush chain inet filter {chain}" for chain in chains))
    settings = lab.directory / "miniupnpd.conf"
    settings.write_text(
        "ext_ifname=wan\nlistening_ip=lan\nenable_upnp=yes\nenable_natpmp=no\n"
        "uuid=5ec2a1c0-7e57-4ab0-8000-000000000001\n")
    lab.spawn(router, "upnp", ["miniupnpd", "-d", "-f", str(settings), "-P", f"{settings}.pid"])


def start_device(lab: Lab, machine: str, *arguments: str) -> Process:
    script = str(PACKAGE / "network_devices.py")
    device = lab.spawn(machine, "device", [sys.executable, "-u", script, *arguments])
    wait_for(f"the {arguments[0]} device", lambda: "ready" in lab.log("device"))
    return device


# MARK: NAT


@setup
def double_nat(lab: Lab) -> None:
    """Home routers behind CGNAT (100.64.0.0/10); one offers useless UPnP mappings."""
    build(lab, "anna=carrier+upnp", "bert=carrier")
    check_pair(lab)


@setup
def same_cgnat(lab: Lab) -> None:
    """Two homes with the same LAN addresses behind one CGNAT without hairpinning."""
    build(lab, "anna=carrier", "bert=cone")
    lab.shell("bert-router", "ip link del wan")
    lab.connect(
        ("anna-carrier", "inside2", "100.64.1.1/24"), ("bert-router", "wan", "100.64.1.2/24"))
    lab.shell("bert-router", "ip route add default via 100.64.1.1")
    lab.nft(
        "anna-carrier", 'insert rule inet router forward iifname "inside*" oifname "inside*" drop')
    check_pair(lab)


@setup
def random_ports(lab: Lab) -> None:
    """Two symmetric NATs that randomise source ports."""
    build(lab, "anna=symmetric", "bert=symmetric")
    check_pair(lab)


@setup
def address_pool(lab: Lab) -> None:
    """A NAT that gives each flow another public address."""
    build(lab, "anna=cone", "bert=cone")
    network = lab.public_ipv4("anna").rpartition(".")[0]
    lab.shell(
        "anna-router", f"for n in 10 11 12 13; do ip address add {network}.$n/24 dev wan; done")
    pool = ", ".join(f"{index} : {network}.{10 + index}" for index in range(4))
    replace_nat(lab, "anna-router", f"snat ip to numgen inc mod 4 map {{ {pool} }}")
    check_pair(lab)


@setup
def conntrack_poisoning(lab: Lab) -> None:
    """Linux routers that track an early inbound packet, and then change the outbound port."""
    build(lab, "anna=cone", "bert=cone")
    for router in ("anna-router", "bert-router"):
        replace_nat(lab, router, "masquerade")
        lab.nft(router, "add rule inet router input accept")
    check_pair(lab)


@setup
def short_udp_timeout(lab: Lab) -> str:
    """A NAT that forgets idle flows after 10 s, below the usual keep-alive interval."""
    build(lab, "anna=cone")
    for name in ("udp_timeout", "udp_timeout_stream"):
        lab.shell("anna-router", f"echo 10 > /proc/sys/net/netfilter/nf_conntrack_{name}")
    node = lab.start_node("anna", "--layers", "6", "--peer", lab.endpoint("meet"))
    # Gossip slows down to its resting interval over two minutes; the NAT is measured after that.
    time.sleep(200)
    results = []
    for _ in range(8):
        time.sleep(11)
        results.append(node.id in lab.reached("probe", "--peer", lab.endpoint("meet")))
    summary = f"an idle node answered {sum(results)} of {len(results)} times"
    if not all(results):
        raise Failure(summary)
    return summary


@setup
def nat_changes_address(lab: Lab) -> str:
    """A router reconnects with a new public address and an empty NAT table."""
    build(lab, "anna=cone", "bert=symmetric")
    check_pair(lab)
    lab.change("renumber", "anna")
    return check_recovery(lab)


# MARK: port mapping


@setup
def no_hairpinning(lab: Lab) -> None:
    """Two nodes of one home have mapped ports that do not work from inside."""
    build(lab, "anna=cone+natpmp:2")
    start_half(lab, "anna", "--no-local-discovery")
    prove_public(lab, "anna")
    start_half(lab, "anna2", "--no-local-discovery")
    check_prompts(lab, "anna", "anna2")


@setup
def forward_removed(lab: Lab) -> str:
    """The owner's port forward disappears while the node announces it."""
    require("conntrack")
    build(lab, "anna=cone", "bert=cone")
    lab.nft("anna-router", f'add rule inet router open iifname "wan" udp dport {PORT} '
            "dnat ip to 192.168.1.2")
    start_half(lab, "anna")
    prove_public(lab, "anna")
    start_half(lab, "bert")
    check_prompts(lab)
    lab.nft("anna-router", "flush chain inet router open")
    lab.shell("anna-router", "conntrack -F")
    return check_recovery(lab)


@setup
def upnp_router_reboots(lab: Lab) -> str:
    """A UPnP router loses its mappings without any announcement."""
    require("conntrack")
    build(lab, "anna=cone+upnp", "bert=cone")
    start_half(lab, "anna")
    prove_public(lab, "anna")
    start_half(lab, "bert")
    restart_upnp(lab, "anna-router")
    lab.shell("anna-router", "conntrack -F")
    recovery = check_recovery(lab)
    prove_public(lab, "anna")
    return recovery


@setup
def mapped_address_changes(lab: Lab) -> None:
    """A UPnP router gets a new public address; the node must announce its mapping there."""
    build(lab, "anna=cone+upnp")
    node = start_half(lab, "anna")
    prove_public(lab, "anna")
    endpoint = f"{lab.change('renumber', 'anna').strip()}:{PORT}"
    restart_upnp(lab, "anna-router")
    wait_for("the new mapping", lambda: f"now at {endpoint}" in node.log, 45)


@setup
def slow_natpmp(lab: Lab) -> None:
    """A NAT-PMP server so slow that it answers a retransmitted request as well."""
    build(lab, "anna=cone")
    start_device(lab, "anna-router", "slow-natpmp", lab.public_ipv4("anna"))
    node = lab.start_node("anna")
    wait_for("a mapping", lambda: "now at " in node.log)
    if f"now at {lab.endpoint('anna')}" not in node.log:
        raise Failure("the node announces " + node.log.split("now at ")[1].split(",")[0])


@setup
def router_announces_restart(lab: Lab) -> str:
    """A NAT-PMP router restarts while nobody dials the node; only its multicast says so."""
    build(lab, "anna=cone")
    server = start_device(lab, "anna-router", "slow-natpmp", lab.public_ipv4("anna"))
    node = lab.start_node("anna")
    wait_for("a mapping", lambda: "now at " in node.log)
    server.kill()
    server.wait()
    start_device(lab, "anna-router", "slow-natpmp", lab.public_ipv4("anna"))
    return f"renewed in {wait_for('a renewal', lambda: 'mapped' in lab.log('device')):.0f} s"


@setup
def pcp_after_crash(lab: Lab) -> None:
    """A node restarts after a crash while its PCP mapping is still alive."""
    build(lab, "anna=cone")
    start_device(lab, "anna-router", "pcp", lab.public_ipv4("anna"))
    for _ in range(2):
        node = lab.start_node("anna")
        wait_for("a mapping", lambda: f"now at {lab.endpoint('anna')}" in lab.log("anna"), 15)
        node.kill()


# MARK: IPv6


@setup
def ipv6_firewalls(lab: Lab) -> None:
    """Two IPv6-only homes behind stateful firewalls."""
    build(lab, "anna=ipv6", "bert=ipv6")
    for machine in ("anna", "bert"):
        start_half(lab, machine, ipv6=True)
    check_prompts(lab)


@setup
def ipv6_only_and_ipv4_only(lab: Lab) -> None:
    """An IPv6-only home and a public IPv4-only host."""
    build(lab, "anna=ipv6", "bert=open")
    start_half(lab, "bert")
    prove_public(lab, "bert")
    start_half(lab, "anna", ipv6=True)
    check_prompts(lab)


@setup
def public_on_ipv6_only(lab: Lab) -> None:
    """DS-Lite: a node is public on IPv6 and behind NAT on IPv4; its peer has only IPv4."""
    build(lab, "anna=symmetric+ipv6", "bert=cone")
    lab.nft("anna-router", "add rule inet router forward meta nfproto ipv6 accept")
    start_half(lab, "anna")
    prove_public(lab, "anna", lab.endpoint("anna", ipv6=True))
    start_half(lab, "bert")
    check_prompts(lab)


@setup
def broken_ipv6(lab: Lab) -> None:
    """Dual stack, but one provider drops all IPv6."""
    build(lab, "anna=cone+ipv6", "bert=cone+ipv6")
    lab.nft("anna-router", "insert rule inet router forward meta nfproto ipv6 drop")
    start_half(lab, "anna", "--peer", lab.endpoint("meet", ipv6=True))
    start_half(lab, "bert", ipv6=True)
    check_prompts(lab)


@setup
def nat64(lab: Lab) -> None:
    """An IPv6-only mobile network with NAT64 and DNS64, joined by an IPv4 address."""
    build(lab, "anna=cone+ipv6", "bert=cone")
    lab.shell("anna", "ip -4 address flush dev eth0")
    start_device(lab, "anna-router", "nat64", "2001:db8:64::")
    # What a DNS64 resolver returns for the name of RFC 7050.
    lab.hosts_files["anna"] = lab.directory / "hosts"
    lab.hosts_files["anna"].write_text("2001:db8:64::192.0.0.170 ipv4only.arpa\n")
    start_half(lab, "bert")
    start_half(lab, "anna")
    check_prompts(lab)


# MARK: paths


def check_black_hole(lab: Lab, mtu: int, ipv6: bool) -> None:
    build(lab, "anna=cone+ipv6", "bert=cone+ipv6")
    for machine in ("meet", "anna", "bert"):
        # Segmentation offload would carry oversized batches across the narrow link.
        lab.shell(machine, "ip link set eth0 gso_max_segs 1")
    for machine, interface in (("anna-router", "wan"), ("internet", "port2")):
        lab.shell(machine, f"ip link set {interface} mtu {mtu}")
        lab.nft(machine, """table inet hole { chain output {
  type filter hook output priority 0
  icmp type destination-unreachable drop; icmpv6 type packet-too-big drop
}; }""")
    for machine in ("anna", "bert"):
        start_half(lab, machine, ipv6=ipv6)
    check_prompts(lab)


@setup
def mtu_1280(lab: Lab) -> None:
    """A tunnel with IPv6's minimum MTU that drops ICMP."""
    check_black_hole(lab, 1280, ipv6=True)


@setup
def mtu_1100(lab: Lab) -> None:
    """Nested IPv4 tunnels with an MTU below a full datagram that drop ICMP."""
    check_black_hole(lab, 1100, ipv6=False)
    # Retransmissions can mask the loss, so count what the tunnel refused to fragment.
    if dropped := int(lab.shell("anna-router", "nstat -asz IpFragFails").split()[2]):
        raise Failure(f"the tunnel dropped {dropped} datagrams")


def add_second_uplink(lab: Lab) -> None:
    """Connects `anna` to the router of the place `lte` as well."""
    lab.connect(("lte-router", "second", "10.9.0.1/24"), ("anna", "wwan0", "10.9.0.2/24"))
    lab.shell("anna", "echo 1 > /proc/sys/net/ipv4/conf/all/rp_filter")


@setup
def uplink_failover(lab: Lab) -> str:
    """Wi-Fi loses its internet, and the default route moves to LTE; no address changes."""
    build(lab, "anna=cone", "bert=cone", "lte=symmetric")
    add_second_uplink(lab)
    lab.shell("anna", "ip route add default via 10.9.0.1 metric 700")
    check_pair(lab)
    lab.change("cut", "anna")
    lab.shell("anna", "ip route add default via 192.168.1.1 metric 20600\n"
              "ip route del default via 192.168.1.1 metric 0")
    return check_recovery(lab)


@setup
def vpn_comes_up(lab: Lab) -> str:
    """A full-tunnel VPN takes over all traffic of a running node."""
    build(lab, "anna=cone", "bert=cone", "lte=symmetric")
    check_pair(lab)
    add_second_uplink(lab)
    lab.shell("anna", "ip route add 0.0.0.0/1 via 10.9.0.1; ip route add 128.0.0.0/1 via 10.9.0.1")
    return check_recovery(lab)


@setup
def udp_blocked(lab: Lab) -> None:
    """A corporate firewall drops all UDP; `bored doctor` must say so."""
    build(lab, "anna=cone")
    lab.nft("anna-router", "insert rule inet router forward meta l4proto udp drop")
    node = start_half(lab, "anna")
    wait_for("the node to give up", lambda: " silent " in node.log)

    def doctor_blames_udp() -> bool:
        done = lab.run("anna", "doctor", "--data", lab.data("anna"), "--json")
        findings = json.loads(done.stdout)["findings"]
        finding = next(one for one in findings if one["subject"] == "other nodes")
        return finding["outcome"] == "fault" and "UDP" in finding["remedy"]

    # Doctor reads a snapshot of the node's state, which lags a moment behind the log.
    wait_for("doctor to name blocked UDP", doctor_blames_udp)


# MARK: LANs and hosts


@setup
def client_isolation(lab: Lab) -> None:
    """Guest Wi-Fi: two machines cannot reach each other, and the NAT does not hairpin."""
    build(lab, "anna=cone:2")
    isolate_clients(lab, "anna-router")
    check_pair(lab, "anna", "anna2")


@setup
def client_isolation_with_mapping(lab: Lab) -> None:
    """The same, but one machine has a mapped port and is public for everybody else."""
    build(lab, "anna=cone+natpmp:2")
    isolate_clients(lab, "anna-router")
    start_half(lab, "anna")
    prove_public(lab, "anna")
    start_half(lab, "anna2")
    check_prompts(lab, "anna", "anna2")


@setup
def host_firewall_behind_mapping(lab: Lab) -> None:
    """The router maps a port, but the machine's own firewall drops inbound UDP."""
    build(lab, "anna=cone+natpmp", "bert=symmetric")
    lab.nft("anna", HOST_FIREWALL)
    check_pair(lab)


@setup
def host_firewall_on_lan(lab: Lab) -> None:
    """A LAN without public peers; one of two machines drops inbound UDP."""
    lab.build("anna=cone:3")
    lab.nft("anna2", HOST_FIREWALL)
    for machine in ("anna", "anna2"):
        lab.start_node(machine, "--layers", "3")
    check_prompts(lab, "anna", "anna2")
    lab.prompt("anna3", f"192.168.1.2:{PORT}")


@setup
def same_bridge_subnets(lab: Lab) -> None:
    """Two machines of a LAN have identical docker0, libvirt and VPN subnets."""
    lab.build("anna=cone:2")
    for machine in ("anna", "anna2"):
        for number, address in enumerate(
                ("172.17.0.1/16", "172.18.0.1/16", "192.168.122.1/24", "10.8.0.2/24")):
            lab.connect((machine, f"v{number}", ""), (machine, f"w{number}", ""))
            lab.shell(machine, f"ip link add br{number} up type bridge\n"
                      f"ip link set v{number} master br{number}\n"
                      f"ip address add {address} dev br{number}")
        lab.start_node(machine, "--layers", "3")
    check_prompts(lab, "anna", "anna2")


@setup
def published_container_port(lab: Lab) -> None:
    """A node in a container with a published port joins a node on the LAN."""
    lab.build("anna=cone:2")
    add_guest(lab, "box", "anna2", Guest("forwarded"))
    lab.start_node("anna", "--layers", "3")
    lab.start_node("box", "--layers", "3", "--peer", f"192.168.1.2:{PORT}")
    check_prompts(lab, "anna", "box")


@setup
def container_behind_proxy(lab: Lab) -> None:
    """A public host's port proxy hides the source address of what it passes to a container."""
    build(lab, "host=open", "bert=cone")
    add_guest(lab, "box", "host", Guest("forwarded"), 'oifname "docker0" masquerade random;')
    check_pair(lab, "box", "bert")


@setup
def mdns_reflector(lab: Lab) -> str:
    """Two VLANs with Avahi's reflector, which answers from its cache with PTR records alone."""
    require("avahi-daemon")
    lab.build("anna=cone:2")
    lab.add_machine("bert")
    lab.connect(("anna-router", "vlan2", "192.168.2.1/24"), ("bert", "eth0", "192.168.2.2/24"))
    lab.shell("bert", "ip route add default via 192.168.2.1")
    settings = lab.directory / "avahi.conf"
    settings.write_text(
        "[server]\nuse-ipv6=no\nenable-dbus=no\nallow-interfaces=lan,vlan2\n"
        "[publish]\ndisable-publishing=yes\n[reflector]\nenable-reflector=yes\n")
    # A /run of its own keeps the daemon apart from the machine's.
    lab.spawn("anna-router", "avahi", [
        "sh", "-c", 'mount -t tmpfs none /run && exec "$@"', "sh",
        "avahi-daemon", "-f", str(settings), "--no-drop-root", "--no-chroot", "--no-rlimits"])
    wait_for("Avahi", lambda: "startup complete" in lab.log("avahi"))
    for machine in ("anna", "anna2"):
        lab.start_node(machine)
    # Until the two have finished announcing themselves.
    time.sleep(8)
    node = lab.start_node("bert")
    return f"found in {wait_for('a peer', lambda: ' met ' in node.log, 20):.1f} s"


# MARK: many homes

HOME_KINDS = (
    ["open"] * 2 + ["cone"] * 8 + ["cone+30s"] * 2 + ["full-cone"] * 2 + ["carrier"] * 2
    + ["symmetric"] * 3 + ["firewall"])


@setup
def twenty_homes(lab: Lab) -> str:
    """`bored health --all` from each of twenty mixed homes, at a 50 ms round trip."""
    homes = [f"home{number}" for number in range(len(HOME_KINDS))]
    build(lab, *(f"{home}={kind}" for home, kind in zip(homes, HOME_KINDS, strict=True)))
    lab.change("delay", "25")
    ids = {home: lab.start_node(home, "--peer", lab.endpoint("meet")).id for home in homes}
    pairs = list(itertools.permutations(homes, 2))
    reached_count = mutual_count = 0
    # Just after the last node joined, and again once the NATs have dropped idle flows.
    pauses = (5, 60, 60)
    for pause in pauses:
        time.sleep(pause)
        reached = {home: lab.reached(home, "--all") for home in homes}
        found = {(one, other) for one, other in pairs if ids[other] in reached[one]}
        reached_count += len(found)
        mutual_count += sum((other, one) in found for one, other in found)
        missed = "".join(f"{one} {other}\n" for one, other in pairs if (one, other) not in found)
        with (lab.directory / "missed.log").open("a") as log:
            log.write(missed + "\n")
    total = len(pairs) * len(pauses)
    summary = (f"reached {reached_count} of {total} ({reached_count / total:.1%}), "
               f"{mutual_count / total:.1%} of pairs in both directions")
    if mutual_count < 0.99 * total:
        raise Failure(summary)
    return summary


# MARK: homes without a public node


def move_both(lab: Lab) -> list[str]:
    """Gives both homes new addresses, so that neither can tell the other. Returns those."""
    lab.change("cut", "anna", "bert")
    addresses = lab.change("renumber", "anna", "bert").split()
    # A forwarded port would still get packets for the old address.
    lab.shell("internet", "ip neighbor flush all")
    lab.change("join", "anna", "bert")
    return addresses


def join_from_anywhere(lab: Lab, options: list[str], *others: str) -> None:
    """Forms a fleet of anna and bert, who hold half of the model each, and some others."""
    for machine in ("anna", "bert"):
        lab.start_node(machine, "--layers", "3", *options)
    command(lab, "anna", "fleet", "rendezvous", "on")
    code = command(lab, "anna", "invite")
    command(lab, "bert", "join", code)
    for machine in others:
        lab.start_node(machine, "--join", code, *options)
    check_recovery(lab)


@setup
def rendezvous(lab: Lab) -> str:
    """Two homes of two nodes join by a code, and then both get new addresses."""
    options = start_mainline(lab, "anna=cone+30s:2", "bert=cone+30s:2")
    join_from_anywhere(lab, options, "anna2", "bert2")
    move_both(lab)
    result = check_recovery(lab, 120)
    command(lab, "anna", "fleet", "rendezvous", "off")
    wait_for("bert to stop", lambda: "no longer uses" in lab.log("bert"))
    return result


@setup
def rendezvous_through_neighbor(lab: Lab) -> str:
    """Anna first meets bert through bert2, which is one relay too many for her commands."""
    options = start_mainline(lab, "anna=cone+30s", "bert=cone+30s:2")
    lab.nft("bert", f"""table ip late {{ chain output {{
  type filter hook output priority 0; ip daddr {lab.public_ipv4("anna")} drop
}}; }}""")
    bert = lab.start_node("bert", "--layers", "3", *options)
    command(lab, "bert", "fleet", "rendezvous", "on")
    options = [*options, "--join", command(lab, "bert", "invite")]
    lab.start_node("bert2", *options)
    anna = lab.start_node("anna", "--layers", "3", *options)
    wait_for("a relayed session", lambda: f"{bert.id} at " in anna.log, 90)
    # Until hole punching has given up.
    time.sleep(5)
    lab.nft("bert", "delete table ip late")
    return check_recovery(lab, 90)


@setup
def rendezvous_after_restart(lab: Lab) -> None:
    """A restarted node does not take its old hole for an open port, and a revoked one stops."""
    options = start_mainline(lab, "anna=cone", "bert=cone")
    join_from_anywhere(lab, options)
    lab.nodes["bert"].stop()
    bert = lab.start_node("bert", "--layers", "3", *options)
    check_recovery(lab, 120)
    if "publicly reachable" in bert.log:
        raise Failure("bert takes itself for a public node")
    wait_for("bert's announcement", lambda: "announced" in bert.log)
    command(lab, "anna", "revoke", bert.id)
    wait_for("bert to stop", lambda: "no longer uses" in bert.log)


@setup
def rendezvous_blocked(lab: Lab) -> None:
    """Where the DHT does not respond, bored status says so."""
    lab.build("anna=cone")
    del lab.environment["BORED_SWARM"]
    lab.start_node("anna", "--dht-router", "198.19.224.2:6881")
    command(lab, "anna", "fleet", "rendezvous", "on")
    status = ("status", "--data", lab.data("anna"))
    wait_for("the warning", lambda: "DHT does not respond" in lab.run("anna", *status).stdout, 60)


@setup
def rendezvous_from_hotel(lab: Lab) -> str:
    """A laptop behind a symmetric NAT finds its home's mapped port, also after both have moved."""
    require("miniupnpd")
    join_from_anywhere(lab, start_mainline(lab, "anna=cone+upnp", "bert=symmetric"))
    wait_for("anna's announcement", lambda: "announced" in lab.log("anna"))
    move_both(lab)
    restart_upnp(lab, "anna-router")
    return check_recovery(lab, 120)


@setup
def dynamic_dns(lab: Lab) -> str:
    """Two homes of two nodes know each other's names, and both get new addresses."""
    lab.build("anna=cone:2", "bert=cone:2")
    hosts = lab.hosts_files["anna"] = lab.hosts_files["bert"] = lab.directory / "hosts"

    def publish(anna: str, bert: str) -> None:
        for home in ("anna", "bert"):
            replace_nat(lab, f"{home}-router", "masquerade")
            lab.nft(f"{home}-router", "add rule inet router open iifname wan "
                    f"udp dport {PORT} dnat ip to 192.168.1.2")
        hosts.write_text(f"{anna} anna.test\n{bert} bert.test\n")

    publish(lab.public_ipv4("anna"), lab.public_ipv4("bert"))
    for home, other in (("anna", "bert"), ("bert", "anna")):
        lab.start_node(home, "--layers", "3", "--peer", f"{other}.test:{PORT}")
        lab.start_node(f"{home}2")
    check_recovery(lab)
    publish(*move_both(lab))
    return check_recovery(lab, 120)


if __name__ == "__main__":
    sys.exit(main(__doc__))
