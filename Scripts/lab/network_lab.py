"""Runs BoredMesh nodes and clients in a lab of network namespaces made by router-lab.py."""

import itertools
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

SCRIPTS = Path(__file__).resolve().parent
PORT = 7777
MAINLINE_HOSTS = [f"198.19.{number}.2" for number in range(224, 240)]
LAB_NUMBERS = itertools.count(1)


class Failure(Exception):
    """BoredMesh misbehaved in a setup."""


class Unavailable(Exception):
    """This machine cannot build a setup."""


@dataclass(frozen=True)
class Node:
    """A running `bored node`."""

    machine: str
    process: subprocess.Popen[bytes]
    log_path: Path

    @property
    def log(self) -> str:
        return self.log_path.read_text()

    @property
    def id(self) -> str:
        """The first eight hexadecimal digits."""
        return self.log.split(" node ", 1)[1][:8]


def require(*tools: str) -> None:
    for tool in tools:
        if shutil.which(tool) is None:
            raise Unavailable(f"{tool} is not installed")


def wait_for(what: str, condition: Callable[[], object], seconds: float = 30) -> float:
    """Polls until the condition holds, and returns how many seconds that took."""
    start = time.monotonic()
    while not condition():
        if time.monotonic() - start > seconds:
            raise Failure(f"timed out after {seconds:g} s waiting for {what}")
        time.sleep(0.1)
    return time.monotonic() - start


class Lab:
    """One isolated internet. Its namespaces and processes end with the `with` block."""

    def __init__(self, bored: Path, logs: Path | None) -> None:
        self.bored = bored
        self.name = f"net{os.getpid()}x{next(LAB_NUMBERS)}"
        self.directory = Path(tempfile.mkdtemp(prefix="bored-lab-"))
        self.nodes: dict[str, Node] = {}
        # Files that stand in for /etc/hosts, by machine.
        self.hosts_files: dict[str, Path] = {}
        self.environment = {"BORED_SWARM": "lab", "BORED_THREADS": "1"}
        self._logs = logs
        self._addresses: dict[str, tuple[str, str]] = {}
        self._extra_namespaces: list[str] = []
        self._processes: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for process in self._processes:
            process.kill()
        for process in self._processes:
            process.wait()
        for namespace in self._extra_namespaces:
            subprocess.run(["ip", "netns", "del", self.namespace(namespace)], check=False)
        if self._addresses:
            self.change("down")
        if self._logs:
            self._logs.mkdir(parents=True, exist_ok=True)
            for log in self.directory.glob("*.log"):
                shutil.copy(log, self._logs)
        shutil.rmtree(self.directory)

    # MARK: topology

    def build(self, *places: str) -> None:
        """Creates the places, in router-lab.py's notation."""
        for line in self.change("up", *places).splitlines():
            machine, ipv4, ipv6 = line.split()[:3]
            self._addresses[machine] = (ipv4, ipv6)

    def change(self, verb: str, *words: str) -> str:
        """Runs one verb of router-lab.py."""
        script = str(SCRIPTS / "router-lab.py")
        return self._check([sys.executable, script, verb, "--name", self.name, *words])

    def namespace(self, machine: str) -> str:
        return f"{self.name}-{machine}"

    def add_machine(self, machine: str) -> None:
        self._check(["ip", "netns", "add", self.namespace(machine)])
        self._extra_namespaces.append(machine)
        self.shell(machine, "ip link set lo up")

    def connect(self, one: tuple[str, str, str], other: tuple[str, str, str]) -> None:
        """Adds a cable. Each end is a machine, an interface name, and an address or ''."""
        peer = f"peer name {other[1]} netns {self.namespace(other[0])}"
        self.shell(one[0], f"ip link add {one[1]} type veth {peer}")
        for machine, interface, address in (one, other):
            if address:
                self.shell(machine, f"ip address add {address} dev {interface}")
            self.shell(machine, f"ip link set {interface} up")

    def shell(self, machine: str, script: str) -> str:
        return self._check(self._inside(machine, ["sh", "-e"]), script)

    def nft(self, machine: str, rules: str) -> None:
        self._check(self._inside(machine, ["nft", "-f", "-"]), rules + "\n")

    def public_ipv4(self, machine: str) -> str:
        return self._addresses[machine][0]

    def endpoint(self, machine: str, ipv6: bool = False) -> str:
        """The machine's public address with the node's port."""
        return f"[{self._addresses[machine][1]}]:{PORT}" if ipv6 else (
            f"{self.public_ipv4(machine)}:{PORT}")

    # MARK: processes

    def spawn(self, machine: str, name: str, command: list[str]) -> subprocess.Popen[bytes]:
        """Starts a background process that logs to NAME.log."""
        with (self.directory / f"{name}.log").open("wb") as log:
            process = subprocess.Popen(
                self._inside(machine, command), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env=self._environment())
        self._processes.append(process)
        return process

    def start_node(self, machine: str, *arguments: str) -> Node:
        """Starts a node. It runs no layers unless the arguments have --layers."""
        layers = [] if "--layers" in arguments else ["--layers", "0"]
        command = [str(self.bored), "node", "--data", self.data(machine), "--run", "always"]
        process = self.spawn(machine, machine, [*command, *layers, *arguments])
        node = Node(machine, process, self.directory / f"{machine}.log")
        self.nodes[machine] = node
        awaited = " listening " if layers else " ready "
        wait_for(f"{machine}'s node to start", lambda: awaited in node.log)
        return node

    def log(self, name: str) -> str:
        """What a process of `spawn` has written so far."""
        return (self.directory / f"{name}.log").read_text()

    def data(self, machine: str) -> str:
        return str(self.directory / machine)

    def run(self, machine: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs one command of bored to its end."""
        return subprocess.run(
            self._inside(machine, [str(self.bored), *arguments]), stdin=subprocess.DEVNULL,
            capture_output=True, text=True, env=self._environment(), timeout=150, check=False)

    def prompt(self, machine: str, peer: str) -> set[str]:
        """Sends a prompt through a peer, and returns the ids of the nodes that computed it."""
        # In a fleet, the client needs its node's membership.
        data = self.data(f"{machine}-client" if "BORED_SWARM" in self.environment else machine)
        done = self.run(
            machine, "prompt", "What is a mesh?", "--data", data,
            "--peer", peer, "--seed", "7", "--max-tokens", "8", "--wait", "8", "--json")
        for line in done.stdout.splitlines():
            if done.returncode == 0 and line.startswith('{"text"'):
                return {stage["node"][:8] for stage in json.loads(line)["chain"]}
        reason = (done.stderr.strip() or done.stdout.strip()).splitlines()[-1:]
        raise Failure(f"a prompt from {machine} failed: {''.join(reason)}")

    def health(self, machine: str, *arguments: str) -> list[dict[str, Any]]:
        """The nodes that `bored health` lists; none if no peer answers."""
        done = self.run(machine, "health", "--data", self.data(machine), "--json", *arguments)
        nodes: list[dict[str, Any]] = json.loads(done.stdout or "{}").get("nodes", [])
        return nodes

    def reached(self, machine: str, *arguments: str) -> set[str]:
        """The ids of the nodes to which `bored health` measured a round trip."""
        return {
            node["id"][:8] for node in self.health(machine, *arguments)
            if "roundTripMilliseconds" in node}

    def _inside(self, machine: str, command: list[str]) -> list[str]:
        # `ip netns exec` gives the command a mount namespace of its own.
        if hosts := self.hosts_files.get(machine):
            script = 'mount --bind "$0" /etc/hosts && exec "$@"'
            command = ["sh", "-c", script, str(hosts), *command]
        return ["ip", "netns", "exec", self.namespace(machine), *command]

    def _environment(self) -> dict[str, str]:
        kept = {name: value for name, value in os.environ.items() if not name.startswith("BORED_")}
        return kept | self.environment

    @staticmethod
    def _check(command: list[str], text: str = "") -> str:
        done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Unavailable(f"{' '.join(command)}: {done.stderr.strip()}")
        return done.stdout


def start_mainline(lab: Lab, *places: str) -> list[str]:
    """Creates the places beside a DHT of libtorrent's nodes. Returns the options that use it."""
    if subprocess.run(["/usr/bin/python3", "-c", "import libtorrent"], check=False).returncode:
        raise Unavailable("python3-libtorrent is not installed")
    lab.build("dht=open", *places)
    lab.shell("dht", "\n".join(f"ip address add {host}/32 dev eth0" for host in MAINLINE_HOSTS))
    lab.shell("internet", f"ip route add 198.19.224.0/20 via {lab.public_ipv4('dht')}")
    lab.spawn("dht", "dht", [str(SCRIPTS / "mainline_nodes.py"), *MAINLINE_HOSTS])
    wait_for("the DHT to form", lambda: "ready" in lab.log("dht"), 120)
    del lab.environment["BORED_SWARM"]
    return ["--dht-router", f"{MAINLINE_HOSTS[0]}:6881"]


def command(lab: Lab, machine: str, *arguments: str) -> str:
    done = lab.run(machine, *arguments, "--data", lab.data(machine))
    if done.returncode != 0:
        raise Failure(f"bored {arguments[0]} failed on {machine}: {done.stderr.strip()}")
    return done.stdout.strip()
