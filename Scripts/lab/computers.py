"""A computer: a network namespace, which may have its own cores and link."""

import contextlib
import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from lab import namespaces
from lab.errors import Failure, Unavailable
from lab.links import Link, Port
from lab.switch import Switch


@dataclass(frozen=True)
class Hardware:
    """What is left out has no limit."""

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
        self._port = self._power.enter_context(
            self.switch.connected(self.namespace, self.number, self.hardware.link))
        self._power.callback(namespaces.end_processes, self.namespace)

    def stop(self) -> None:
        """Kills its processes and disconnects it. The next start finds all that they wrote."""
        self._power.close()
