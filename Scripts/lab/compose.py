"""A machine with its own Docker engine, and the repository's docker-compose.yml."""

import re
import shutil
from pathlib import Path

from lab import ROOT
from lab.commands import attempt, output_of, running
from lab.core import Lab
from lab.errors import Unavailable, require
from lab.waiting import until


class ComposeHost:
    def __init__(self, lab: Lab, machine: str, settings: str) -> None:
        """Starts the engine. `settings` is the content of the .env file."""
        require("dockerd", "docker", "docker-compose", "nsenter", "curl")
        self.machine, self.folder = machine, lab.directory / machine
        self.socket = f"unix://{self.folder}/socket"
        self.folder.mkdir()
        shutil.copy(ROOT / "docker-compose.yml", self.folder)
        (self.folder / ".env").write_text(settings)
        # Unlike `ip netns exec`, nsenter keeps the cgroups in /sys. A new /run keeps engines apart.
        with (lab.directory / f"{machine}-engine.log").open("wb") as log:
            engine = lab.cleanup.enter_context(running(
                "nsenter", f"--net=/run/netns/{lab.namespace(machine)}", "unshare", "--mount",
                "sh", "-c", 'mount -t tmpfs none /run && exec "$@"', "sh",
                "dockerd", "--data-root", self.folder / "data", "-H", self.socket,
                stdout=log, stderr=log))
        lab.cleanup.callback(engine.wait)
        lab.cleanup.callback(engine.terminate)
        until("Docker", lambda: engine.poll() or not attempt(*self._docker, "version").returncode)
        if engine.poll():
            raise Unavailable("a Docker engine that starts: " + lab.log(f"{machine}-engine")[-300:])
        self._import_image(lab.bored)

    @property
    def _docker(self) -> list[str]:
        return ["docker", "-H", self.socket]

    def _import_image(self, bored: Path) -> None:
        """The program and its libraries stand in for the Dockerfile, which needs a registry."""
        root, archive = self.folder / "image", self.folder / "image.tar"
        for directory in ("data", "usr/local/bin"):
            (root / directory).mkdir(parents=True)
        shutil.chown(root / "data", 10001)
        shutil.copy(bored, root / "usr/local/bin/bored")
        libraries = re.findall(r"/\S+", attempt("ldd", bored).stdout)
        output_of("tar", "-chf", archive, *libraries, "-C", root, ".")
        changes = ("USER 10001", "ENV PATH=/usr/local/bin", 'ENTRYPOINT ["bored"]')
        output_of(
            *self._docker, "import", *(f"--change={each}" for each in changes), archive, "boredmesh")

    def compose(self, *arguments: str) -> str:
        place = ("env", "--chdir", self.folder, f"DOCKER_HOST={self.socket}")
        return output_of(*place, "docker-compose", *arguments)

    def bored(self, *arguments: str) -> str:
        return self.compose("exec", "-T", "home", "bored", *arguments).strip()
