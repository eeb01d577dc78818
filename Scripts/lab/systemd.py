"""Boots systemd on a lab's computers, for tests of the package and the services."""

import os
import re
import shlex
import signal
from collections.abc import Sequence
from pathlib import Path

from lab import PACKAGE, cgroups
from lab.commands import Result, attempt, output, output_of, running
from lab.computers import Hardware
from lab.core import Lab
from lab.errors import Failure, Unavailable
from lab.isolation import CGROUPS
from lab.waiting import until

PATH = "/usr/local/bin:/usr/sbin:/usr/bin"
# No process of a computer can set the clock, load a module or read the kernel's log.
CONFINED = [
    "setpriv", "--bounding-set",
    "-sys_time,-sys_module,-sys_rawio,-sys_boot,-syslog,-audit_read,-audit_control,-wake_alarm",
]  # fmt: skip


def swift_runtime(program: Path) -> list[Path]:
    """The directory of this machine's Swift runtime, unless the program has it built in."""
    return list(map(Path, re.findall(r"=> (/.*)/libswiftCore\.so", output_of("ldd", program))))


class Host:
    """A booted computer, at which the user `owner` types commands.

    It downloads from `hub`, and can read the `shared` directories.
    """

    def __init__(
        self, lab: Lab, name: str, hub: str, shared: Sequence[Path],
        hardware: Hardware | None = None,
    ) -> None:  # fmt: skip
        self.lab, self.name, self.hub, self.shared = lab, name, hub, shared
        self.computer = lab.add_computer(name, hardware)
        if "unified" not in CGROUPS:
            raise Unavailable("a writable cgroup2 hierarchy")
        if self.computer.hardware.memory_bytes and not self.computer.cgroup:
            raise Unavailable("a memory cgroup")
        self.network = ["nsenter", f"--net=/run/netns/{self.computer.namespace}"]
        self._boot()

    def _boot(self) -> None:
        name, computer, env = self.name, self.computer, {"PATH": PATH}
        cgroup = Path(CGROUPS["unified"], f"{computer.namespace}-{computer.number}")
        if computer.cgroup and cgroups.is_unified(computer.cgroup):
            cgroup = computer.cgroup
        elif computer.cgroup:
            env["MEMORY_CGROUP"] = str(computer.cgroup)
        unshare = ["unshare", "--pid", "--fork", "--mount", "--uts", "--ipc", "--cgroup"]
        first = self.lab.cleanup.enter_context(running(
            *computer.limits, *cgroups.joining(cgroup), *self.network, *unshare, *CONFINED,
            PACKAGE / "boot-computer.sh", computer.directory, name, self.hub, *self.shared,
            stderr=None, env=env, start_new_session=True,
        ))  # fmt: skip

        def systemd() -> str | None:
            if first.poll() is not None:
                raise Failure(f"{name} did not boot")
            members = cgroup / "init.scope/cgroup.procs"
            # systemd moves `unshare`, which started it, into its own cgroup too.
            found = members.read_text().split() if members.exists() else []
            return min((pid for pid in found if int(pid) > first.pid), key=int, default=None)

        self.address, self.pid = computer.address, until(f"{name} boots", systemd)
        is_up = "sudo systemctl is-active multi-user.target"
        until(f"{name} has booted", lambda: self.attempt(is_up).returncode == 0)

    def shut_down(self) -> None:
        # This signal makes systemd stop all services and halt.
        os.kill(int(self.pid), signal.SIGRTMIN + 3)
        until(f"{self.name} is off", lambda: not os.path.exists(f"/proc/{self.pid}/ns/net"))
        self.computer.stop()

    def boot_again(self) -> None:
        """Comes back with its files, and with another address."""
        self.computer.number = next(self.lab.numbers)
        self.computer.start()
        self._boot()

    def login(self, command: str) -> list[str]:
        """The words that run a shell command as the user, with the groups of a new account."""
        return [
            *self.computer.limits, "nsenter", "--target", self.pid, "--all", *CONFINED,
            "--reuid", "owner", "--regid", "owner", "--clear-groups",
            "env", "-i", "USER=owner", f"PATH={PATH}", f"HF_ENDPOINT={self.hub}",
            "bash", "-c", f"export HOME=~owner; cd\n{command}",
        ]  # fmt: skip

    def attempt(self, command: str, seconds: float = 120) -> Result:
        return attempt(*self.login(command), seconds=seconds)

    def run(self, command: str) -> str:
        """The standard output of a command that has to succeed."""
        return output(self.attempt(command), f"{self.name}$ {command}")

    def start(self, command: str, log: str) -> None:
        """Leaves a command running until the computer ends."""
        self.run(f"{command} > {shlex.quote(log)} 2>&1 &")
