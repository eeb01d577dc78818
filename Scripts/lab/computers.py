"""A computer: a network namespace, which may have its own memory, disk, cores and link."""

import contextlib
import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from lab import cgroups, namespaces
from lab.commands import attempt, output_of
from lab.errors import Failure, Unavailable, require
from lab.isolation import CGROUPS
from lab.links import Link, Port
from lab.switch import Switch
from lab.waiting import until


@dataclass(frozen=True)
class Hardware:
    """What is left out has no limit."""

    memory_bytes: int | None = None
    # The file system's own tables take a few percent of this.
    disk_bytes: int | None = None
    # Indices into the CPUs that the script may use.
    cores: Sequence[int] = ()
    link: Link | None = None


class Computer:
    """Its disk is `directory`, and `number` determines its address at the next start."""

    def __init__(
        self, namespace: str, directory: Path, switch: Switch, number: int, hardware: Hardware
    ) -> None:
        self.name, self.namespace, self.directory = directory.name, namespace, directory
        self.switch, self.number, self.hardware = switch, number, hardware
        # None unless a memory limit is enforced.
        self.cgroup: Path | None = None
        # The words before a command that confine it, and the bind mounts it needs, by target.
        self.limits: list[str] = []
        self.mounts: dict[str, Path] = {}
        self._port: Port | None = None
        self._power = contextlib.ExitStack()

    @property
    def address(self) -> str:
        return self.switch.address(self.number)

    @property
    def port(self) -> Port:
        if not self._port:
            raise Failure(f"{self.name} has no link with delay or loss")
        return self._port

    def start(self) -> None:
        self._power.enter_context(namespaces.created(self.namespace))
        self.limits = []
        if cores := self.hardware.cores:
            cpus = sorted(os.sched_getaffinity(0))
            if max(cores) >= len(cpus):
                raise Unavailable(f"hardware: {max(cores) + 1} cores")
            self.limits += ["taskset", "-c", ",".join(str(cpus[index]) for index in cores)]
        if self.hardware.disk_bytes:
            self._mount_disk(self.hardware.disk_bytes)
        if self.hardware.memory_bytes:
            self._limit_memory(self.hardware.memory_bytes)
        self._port = self._power.enter_context(
            self.switch.connected(self.namespace, self.number, self.hardware.link))
        self._power.callback(namespaces.end_processes, self.namespace)

    def stop(self) -> None:
        """Kills its processes and disconnects it. The next start finds all that they wrote."""
        self._power.close()

    def _mount(self, source: Path, target: Path, options: str) -> None:
        output_of("mount", "-o", f"X-mount.mkdir,{options}", source, target)
        # A killed process may keep its files open for a moment.
        self._power.callback(
            until, f"{target} is unmounted", lambda: attempt("umount", target).returncode == 0)

    def _mount_disk(self, byte_count: int) -> None:
        image = Path(f"{self.directory}.ext4")
        require("mkfs.ext4", "losetup")
        if attempt("losetup", "--find").returncode:
            raise Unavailable("a loop device")
        if output_of("stat", "--file-system", "--printf=%T", image.parent) == "tmpfs":
            raise Unavailable("a TMPDIR that is not in memory")
        if not image.exists():
            # The image is sparse: it takes only the space of its files.
            options = ["-m", "0", "-T", "default", "-E", "lazy_journal_init"]
            output_of("mkfs.ext4", *options, image, f"{byte_count >> 10}k")
        self._mount(image, self.directory, "loop,discard,noinit_itable")
        self.directory.chmod(0o700)
        # Where direct I/O is possible, this machine's page cache keeps no second copy.
        device = output_of("findmnt", "--noheadings", "--output=SOURCE", self.directory).strip()
        attempt("losetup", "--direct-io=on", device)

    def _limit_memory(self, byte_count: int) -> None:
        """Programs find the limit at the top of /sys/fs/cgroup, as in a container."""
        view = self.mounts["/sys/fs/cgroup"] = Path(f"{self.directory}.cgroup")
        if parent := CGROUPS.get("memory"):
            group = self._power.enter_context(cgroups.created(Path(parent, self.namespace)))
            cgroups.limit_memory(group, byte_count)
            self._mount(group, view if cgroups.is_unified(group) else view / "memory", "bind,ro")
            self.cgroup = group
            self.limits += cgroups.joining(group / "commands")
        else:
            view.mkdir(exist_ok=True)
            (view / "memory.max").write_text(str(byte_count))
