#!/usr/bin/env python3
"""Pools computers whose nodes run behind a NAT inside them, as in WSL2, Lima and containers.

The LAN has the hosts pc, pc2 and pc3, and their guests are vm, vm2 and vm3. Needs what
network-setups.py needs, and has its exit codes.
"""

import json
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import wide_model
from lab.commands import output_of
from lab.compose import ComposeHost
from lab.core import Lab, command
from lab.errors import expect, require
from lab.guests import Guest, add_guest, report_as_host
from lab.namespaces import entered
from lab.nodes import PORT
from lab.setups import check_prompts, main, setup
from lab.waiting import wait_for

PC, PC2, PC3 = "192.168.1.2", "192.168.1.3", "192.168.1.4"
RANDOM = Guest(has_random_ports=True)


def build(lab: Lab, **guests: Guest) -> None:
    del lab.environment["BORED_SWARM"]
    lab.build("pc=cone:3")
    for name, guest in guests.items():
        add_guest(lab, name, name.replace("vm", "pc"), guest)


def start(lab: Lab, *machines: str) -> None:
    """Starts nodes that hold the model only all together."""
    for machine in machines:
        lab.start_node(machine, "--name", machine, "--layers", str(6 // len(machines)))


def pool(lab: Lab, inviter: str, *others: str) -> None:
    code = command(lab, inviter, "invite")
    for machine in others:
        command(lab, machine, "join", code)


def check_fleet(lab: Lab) -> None:
    """Every computer gets a response from all, and lists all as online."""
    wait_for("every layer", lambda: all(
        lab.run(machine, "health", "--data", lab.data(machine)).returncode == 0
        for machine in lab.nodes), 90)
    check_prompts(lab, *lab.nodes)
    for machine in lab.nodes:
        status = command(lab, machine, "status")
        expect(f"{len(lab.nodes)} of {len(lab.nodes)} computers online" in status, status)


def network_finding(lab: Lab, machine: str) -> str:
    report = json.loads(lab.run(machine, "doctor", "--json", "--data", lab.data(machine)).stdout)
    return " ".join(each["sentence"] for each in report["findings"] if each["subject"] == "network")


@setup
def linux_invites(lab: Lab) -> None:
    """A Linux computer invites two guests without open ports."""
    build(lab, vm2=Guest(), vm3=Guest())
    start(lab, "pc", "vm2", "vm3")
    pool(lab, "pc", "vm2", "vm3")
    check_fleet(lab)


@setup
def random_ports(lab: Lab) -> None:
    """Both NATs randomize ports, and one guest invites the other. Doctor says what it has seen."""
    build(lab, vm2=RANDOM, vm3=RANDOM)
    start(lab, "pc", "vm2", "vm3")
    for machine in ("pc", "vm2"):
        expect("Reachable" not in (finding := network_finding(lab, machine)), finding)
    pool(lab, "pc", "vm2")
    pool(lab, "vm2", "vm3")
    check_fleet(lab)
    expect("Behind a NAT" in (finding := network_finding(lab, "vm2")), finding)
    expect("Reachable" in (finding := network_finding(lab, "pc")), finding)
    wide_model.write(file := lab.directory / "model.gguf", 4, 128)
    command(lab, "vm2", "model", "import", str(file), "--name", "wide")
    # A node looks at its store, and publishes its counters, only now and then.
    wait_for("the model to be listed", lambda: "wide" in command(lab, "vm3", "list"))
    command(lab, "vm3", "pull", "wide")

    def counter(name: str) -> int:
        return int(json.loads(command(lab, "pc", "counters", "--json"))["sessions"][name])

    wait_for("the relay's counters", lambda: counter("packetsRelayed") > 5000)
    expect(not counter("droppedRateLimited"), "the relay has applied its rate limit")


@setup
def closed_guest_invites(lab: Lab) -> None:
    """A guest without an open port invites. Both sides say to swap roles, and that works."""
    build(lab, vm2=RANDOM)
    start(lab, "pc", "vm2")
    invite = lab.run("vm2", "invite", "--data", lab.data("vm2"))
    join = lab.run("pc", "join", invite.stdout, "--wait", "2", "--data", lab.data("pc"))
    expect("--advertise" in invite.stderr and "bored join here" in invite.stderr, invite.stderr)
    expect(join.returncode == 2 and "virtual machine" in join.stderr, join.stderr)
    command(lab, "pc", "leave")
    pool(lab, "pc", "vm2")
    check_fleet(lab)


@setup
def inviter_is_gone(lab: Lab) -> None:
    """After a power failure, a closed guest starts first, and finds a member that it never joined."""
    build(lab, vm2=RANDOM)
    start(lab, "pc", "vm2", "pc3")
    pool(lab, "pc", "vm2", "pc3")
    peers = Path(lab.data("vm2"), "peers")
    wait_for("saved peers", lambda: peers.exists() and socket.inet_aton(PC3) in peers.read_bytes())
    for node in lab.nodes.values():
        node.kill()
    guest = lab.start_node("vm2")
    # Until its first handshakes have timed out.
    time.sleep(25)
    other = lab.start_node("pc3")
    wait_for("the guest to dial", lambda: f"{other.id} at {PC3}" in guest.log, 60)


@setup
def advertised_port(lab: Lab) -> None:
    """A guest with a forwarded port and --advertise invites Linux and a closed guest."""
    build(lab, vm2=Guest("forwarded"), vm3=RANDOM)
    for machine, options in (("pc", []), ("vm2", ["--advertise", f"{PC2}:{PORT}"]), ("vm3", [])):
        lab.start_node(machine, "--name", machine, "--layers", "2", *options)
    pool(lab, "vm2", "pc", "vm3")
    check_fleet(lab)


@setup
def reporting_hosts(lab: Lab) -> None:
    """Two hosts proxy the port and report their addresses, as with Lima. One gets a new lease."""
    build(lab, vm2=Guest("proxied", True), vm3=Guest("proxied", True))
    report_as_host(lab, "vm2", f"address={PC2}:{PORT}")
    report_as_host(lab, "vm3", f"address={PC3}:{PORT}")
    start(lab, "pc", "vm2", "vm3")
    pool(lab, "vm2", "vm3", "pc")
    check_fleet(lab)
    lab.shell("pc2", "ip -4 address flush dev eth0; ip address add 192.168.1.9/24 dev eth0")
    report_as_host(lab, "vm2", f"address=192.168.1.9:{PORT}")
    presence = ("presence", "--data", lab.data("vm2"))
    wait_for("the host's report", lambda: "192.168.1.9" in lab.run("vm2", *presence).stdout)
    wait_for("the new address", lambda: lab.nodes["vm2"].id in lab.reached("vm3"), 60)
    expect("192.168.1.9" in (code := command(lab, "vm2", "invite", "--json")), code)
    check_fleet(lab)


@setup
def proxied_relay(lab: Lab) -> None:
    """The only open port is proxied, so the relay sees two closed guests on loopback."""
    build(lab, vm=Guest("proxied", True), vm2=RANDOM, vm3=RANDOM)
    report_as_host(lab, "vm", f"address={PC}:{PORT}")
    start(lab, "vm", "vm2", "vm3")
    pool(lab, "vm", "vm2", "vm3")
    check_fleet(lab)


@setup
def idle_guests(lab: Lab) -> None:
    """The hosts forget idle flows after 30 s, and the fleet rests for four minutes."""
    build(lab, vm2=RANDOM, vm3=RANDOM)
    for host in ("pc2", "pc3"):
        for name in ("udp_timeout", "udp_timeout_stream"):
            lab.shell(host, f"echo 30 > /proc/sys/net/netfilter/nf_conntrack_{name}")
    start(lab, "pc", "vm2", "vm3")
    pool(lab, "pc", "vm2", "vm3")
    time.sleep(240)
    check_prompts(lab, *lab.nodes)


@setup
def compose(lab: Lab) -> None:
    """Two Docker engines pool by the commands in docker-compose.yml, also after down and up."""
    build(lab)
    hosts = [
        ComposeHost(lab, host, f"BORED_ADVERTISE={address}:{PORT}\nBORED_LAYERS=3\n")
        for host, address in (("pc2", PC2), ("pc3", PC3))]
    up = ("up", "--detach", "home", "home-serve")
    for host in hosts:
        host.compose(*up)
    hosts[1].bored("join", hosts[0].bored("invite"))
    for _ in range(2):
        for host in hosts:
            chain = json.loads(host.bored("prompt", "Hi", "--json").splitlines()[-1])["chain"]
            expect(len({stage["node"] for stage in chain}) == 2, str(chain))
            expect("2 of 2 computers online" in (status := host.bored("status")), status)
            chat = {"model": "boredling", "messages": [{"role": "user", "content": "Hi"}]}
            output_of(*lab.inside(host.machine, [
                "curl", "-sSf", "--noproxy", "*", "-H", "Host: home-serve", "-d", json.dumps(chat),
                f"http://127.0.0.1:{PORT}/v1/chat/completions"]))
        hosts[0].compose("--profile", "home", "down")
        hosts[0].compose(*up)


def tcp_seconds(lab: Lab, file: Path) -> float:
    """How long a file takes from vm2 to pc3."""
    with entered(lab.namespace("pc3")):
        server = socket.create_server((PC3, 0))
    with entered(lab.namespace("vm2")):
        sender = socket.create_connection(server.getsockname())
    with (
        server, sender, server.accept()[0] as receiver, file.open("rb") as source,
        ThreadPoolExecutor() as thread,
    ):  # fmt: skip
        began, left = time.monotonic(), file.stat().st_size
        thread.submit(sender.sendfile, source)
        receiver.settimeout(60)
        while left:
            left -= len(receiver.recv(1 << 20))
        return time.monotonic() - began


@setup
def speed(lab: Lab) -> str:
    """A benchmark: `bored pull` of a guest's model, directly and relayed, as a share of TCP."""
    require("tc")
    build(lab, vm2=RANDOM, vm3=RANDOM)
    for machine in ("pc", "vm2", "vm3"):
        lab.start_node(machine, "--name", machine)
    pool(lab, "pc", "vm2", "vm3")
    results, file = [], lab.directory / "model.gguf"
    for mbits in (100, 300, 1000):
        for host in ("pc", "pc2", "pc3"):
            lab.shell(
                host, f"tc qdisc replace dev eth0 root tbf rate {mbits}mbit burst 256k latency 20ms")
        wide_model.write(file, mbits // 25, 1024 + mbits // 100 * 32)
        command(lab, "vm2", "model", "import", str(file), "--name", f"m{mbits}")
        tcp = tcp_seconds(lab, file)
        for machine, path in (("vm3", "relayed"), ("pc", "direct")):
            began = time.monotonic()
            command(lab, machine, "pull", f"m{mbits}")
            results.append(f"{mbits} Mbit/s {path} {tcp / (time.monotonic() - began):.2f}")
            # Otherwise the next download would have two sources.
            command(lab, machine, "model", "remove", f"m{mbits}")
    return ", ".join(results)


if __name__ == "__main__":
    sys.exit(main(__doc__))
