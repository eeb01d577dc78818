"""Computers that run systemd in namespaces of their own, on one bridge. Needs root.

The bridge, the computers' files and every process live in namespaces that `isolate` creates, so
they vanish when it returns. Nothing leaves the bridge.
"""

import contextlib
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, TypeVar

ROUTER = "192.168.77.1"
PATH = "/usr/local/bin:/usr/sbin:/usr/bin"
# No process of a computer can set the clock, load a module or read the kernel's log.
CONFINED = [
    "setpriv", "--bounding-set",
    "-sys_time,-sys_module,-sys_rawio,-sys_boot,-syslog,-audit_read,-audit_control,-wake_alarm",
]  # fmt: skip
Value = TypeVar("Value")
JSON = dict[str, Any]


class Failure(Exception):
    """A step that went wrong."""


class Unavailable(Exception):
    """Something that the lab needs and this machine lacks."""


def expect(condition: object, complaint: str) -> None:
    if not condition:
        raise Failure(complaint)


def last_json(output: str) -> JSON:
    value: JSON = json.loads(output.splitlines()[-1])
    return value


def output_of(*command: str | Path) -> str:
    """The standard output of a command that has to succeed."""
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=1800, check=False
    )
    words = shlex.join(map(str, command))
    expect(done.returncode == 0, f"$ {words}\n{done.stdout}{done.stderr}(code {done.returncode})")
    return done.stdout


def swift_runtime(program: Path) -> list[Path]:
    """The directory of this machine's Swift runtime, unless the program has it built in."""
    return list(map(Path, re.findall(r"=> (/.*)/libswiftCore\.so", output_of("ldd", program))))


def until(what: str, probe: Callable[[], Value | None], seconds: float = 60) -> Value:
    """Calls `probe` until it returns a true value."""
    end = time.monotonic() + seconds
    while not (value := probe()):
        if time.monotonic() > end:
            raise Failure(f"waited {seconds} s in vain until {what}")
        time.sleep(0.1)
    return value


def isolate(command: Sequence[str]) -> int:
    """Runs a command in new namespaces, and appends a directory and a cgroup for its `Lab`."""
    namespaces = ["unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc"]
    if subprocess.run([*namespaces, "true"], check=False).returncode:
        raise Unavailable("the permission to create namespaces")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with contextlib.ExitStack() as cleanup:
        work = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="bored-household-"))
        cgroup = new_cgroup(Path(work).name)
        cleanup.callback(remove_cgroup, cgroup)
        child = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *namespaces, *command, work, cgroup]
        )
        cleanup.callback(child.wait)
        cleanup.callback(child.kill)
        return child.wait()


def new_cgroup(name: str) -> Path:
    """A cgroup below this process's own, in which systemd tracks its services."""
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    own = Path("/proc/self/cgroup").read_text().partition("0::/")[2].strip()
    try:
        cgroup = Path(next(mount[1] for mount in mounts if mount[2] == "cgroup2"), own, name)
        cgroup.mkdir()
    except (StopIteration, OSError) as error:
        raise Unavailable("a writable cgroup2 hierarchy") from error
    return cgroup


def remove_cgroup(cgroup: Path) -> None:
    until("all processes end", lambda: "populated 0" in (cgroup / "cgroup.events").read_text())
    for folder, _, _ in os.walk(cgroup, topdown=False):
        os.rmdir(folder)


def ip(*commands: str, prefix: Sequence[str] = ()) -> None:
    subprocess.run([*prefix, "ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


class Lab:
    """The bridge and the in-memory disk that computers share. Create it inside `isolate`."""

    def __init__(self, work: Path, cgroup: Path) -> None:
        if os.getpid() != 1:
            raise Failure("the lab runs only in its own namespaces")
        self.work, self.cgroup = work, cgroup
        self.computers: list[Computer] = []
        self.boot_count = 0
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", work], check=True)
        os.environ["TMPDIR"] = str(work)
        ip(
            "link set lo up", "link add lan type bridge mcast_snooping 0",
            f"address add {ROUTER}/24 dev lan", "link set lan up",
        )  # fmt: skip

    def boot(self, name: str, hub: str, shared: Sequence[Path]) -> "Computer":
        """Starts a computer that downloads from `hub` and can read the `shared` directories.

        One that was shut down comes back with its files, and with another address.
        """
        self.boot_count += 1
        number = self.boot_count + 1
        cgroup = self.cgroup / f"{name}-{number}"
        cgroup.mkdir()
        enter = ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', str(cgroup)]
        unshare = ["unshare", "--pid", "--fork", "--mount", "--net", "--uts", "--ipc", "--cgroup"]
        script = Path(__file__).with_name("boot-computer.sh")
        first = subprocess.Popen(
            [*enter, *unshare, *CONFINED, script, self.work / name, name, hub, *shared],
            stdin=subprocess.DEVNULL, env={"PATH": PATH}, start_new_session=True,
        )  # fmt: skip

        def systemd() -> str | None:
            if first.poll() is not None:
                raise Failure(f"{name} did not boot")
            members = cgroup / "init.scope/cgroup.procs"
            # systemd moves `unshare`, which started it, into its own cgroup too.
            found = members.read_text().split() if members.exists() else []
            return min((pid for pid in found if int(pid) > first.pid), key=int, default=None)

        computer = Computer(name, f"192.168.77.{number}", until(f"{name} boots", systemd), hub)
        self.computers.append(computer)
        ip(
            f"link add port{number} type veth peer name eth0 netns {computer.pid}",
            f"link set port{number} master lan up",
        )
        ip(
            "link set lo up", f"address add {computer.address}/24 dev eth0", "link set eth0 up",
            f"route add default via {ROUTER}", prefix=computer.network,
        )  # fmt: skip
        is_up = "sudo systemctl is-active multi-user.target"
        until(f"{name} has booted", lambda: computer.attempt(is_up).returncode == 0)
        return computer

    def shut_down(self, computer: "Computer") -> None:
        # This signal makes systemd stop all services and halt.
        os.kill(int(computer.pid), signal.SIGRTMIN + 3)
        until(f"{computer.name} is off", lambda: not os.path.exists(f"/proc/{computer.pid}/ns/net"))
        self.computers.remove(computer)


def run_in_lab(prepare: Callable[[], None], test: Callable[[Lab], None]) -> None:
    """A test script's main function. Prepares with internet access, and tests without."""
    try:
        if sys.argv[-3:-2] == ["--inside"]:
            work, cgroup = map(Path, sys.argv[-2:])
            del sys.argv[-3:]
            test(Lab(work, cgroup))
        elif os.geteuid() != 0:
            raise Unavailable("root")
        else:
            prepare()
            sys.exit(isolate([sys.executable, "-uB", *sys.argv, "--inside"]))
    except Unavailable as error:
        print(f"SKIPPED: {sys.argv[0]} needs {error}")
    except Failure as error:
        sys.exit(f"FAILED: {error}")


class Computer:
    """A booted computer, at which the user `owner` types commands."""

    def __init__(self, name: str, address: str, pid: str, hub: str) -> None:
        self.name, self.address, self.pid, self.hub = name, address, pid, hub
        self.network = ["nsenter", "--target", pid, "--net"]

    def login(self, command: str) -> list[str]:
        """The words that run a shell command as the user, with the groups of a new account."""
        return [
            "nsenter", "--target", self.pid, "--all", *CONFINED,
            "--reuid", "owner", "--regid", "owner", "--clear-groups",
            "env", "-i", "USER=owner", f"PATH={PATH}", f"HF_ENDPOINT={self.hub}",
            "bash", "-c", f"export HOME=~owner; cd\n{command}",
        ]  # fmt: skip

    def attempt(self, command: str, seconds: float = 120) -> subprocess.CompletedProcess[str]:
        try:
            return subprocess.run(
                self.login(command), stdin=subprocess.DEVNULL, capture_output=True, text=True,
                timeout=seconds, check=False,
            )  # fmt: skip
        except subprocess.TimeoutExpired as error:
            output = ((error.stdout or b"") + (error.stderr or b"")).decode(errors="replace")
            raise Failure(f"{self.name}$ {command}\n{output}(not done in {seconds} s)") from None

    def run(self, command: str) -> str:
        """The standard output of a command that has to succeed."""
        done = self.attempt(command)
        if done.returncode:
            raise Failure(
                f"{self.name}$ {command}\n{done.stdout}{done.stderr}(exit code {done.returncode})"
            )
        return done.stdout

    def start(self, command: str, log: str) -> None:
        """Leaves a command running until the computer ends."""
        self.run(f"{command} > {shlex.quote(log)} 2>&1 &")
