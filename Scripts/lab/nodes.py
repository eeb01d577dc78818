"""A running `bored node`."""

from dataclasses import dataclass
from pathlib import Path

from lab.commands import Process
from lab.errors import expect
from lab.waiting import until

PORT = 7777
# Options that keep a node from multicasting and from asking the router for a port.
QUIET = ("--no-local-discovery", "--no-port-mapping")


@dataclass(frozen=True)
class Node:
    process: Process
    log_path: Path

    @property
    def log(self) -> str:
        return self.log_path.read_text()

    @property
    def id(self) -> str:
        """The first eight hexadecimal digits."""
        return self.log.split(" node ", 1)[1][:8]

    def await_event(self, event: str, seconds: float = 30) -> None:
        def is_logged() -> bool:
            expect(self.process.poll() is None, f"{self.log_path.stem}'s node ended:\n{self.log}")
            return f" {event} " in self.log.replace("\n", " ")

        until(f"'{event}' in {self.log_path.name}", is_logged, seconds, interval=0.02)

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
