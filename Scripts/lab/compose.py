"""A machine with its own Docker engine, and the repository's docker-compose.yml."""

import os
import re
import shlex
import shutil
from pathlib import Path

from lab import ROOT
from lab.commands import attempt, output_of, running
from lab.core import Lab
from lab.errors import Unavailable, require
from lab.waiting import until


class ComposeHost:
    def __init__(
        self, lab: Lab, machine: str, settings: str, environment: dict[str, str] | None = None
    ) -> None:
        """Starts the engine. `settings` is the content of the .env file."""
        require("dockerd", "docker", "nsenter", "curl")
        self._compose = "docker compose"
        if attempt("docker", "compose", "version").returncode:
            require("docker-compose")
            self._compose = "docker-compose"
        self.machine, self.folder = machine, lab.directory / machine
        self.socket = f"unix://{self.folder}/socket"
        variables = {"DOCKER_HOST": self.socket} | (environment or {})
        self._variables = [f"{name}={value}" for name, value in variables.items()]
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
        if image := os.environ.get("BORED_IMAGE"):
            output_of(*self._docker, "load", "--input", image)
        else:
            self._import_image(lab.bored)

    @property
    def _docker(self) -> list[str]:
        return ["docker", "-H", self.socket]

    def _import_image(self, bored: Path) -> None:
        """The program and its libraries stand in for the Dockerfile, which needs a registry."""
        root, archive = self.folder / "image", self.folder / "image.tar"
        for directory in ("data", "etc", "tmp", "usr/local/bin"):
            (root / directory).mkdir(parents=True)
        shutil.chown(root / "data", 10001)
        (root / "tmp").chmod(0o1777)
        (root / "etc/passwd").write_text("root:x:0:0::/:\nnode:x:10001:10001::/data:\n")
        shutil.copy(bored, root / "usr/local/bin/bored")
        # The health checks run these programs, and downloads load libcurl.
        files = ["/bin/sh", "/bin/bash", "/usr/bin/head", "/bin/grep"]
        files += re.findall(r"/\S+/libcurl\.so\.4$", output_of("ldconfig", "-p"), re.MULTILINE)[:1]
        files += re.findall(r"(/\S+) \(0x", attempt("ldd", bored, *files).stdout)
        output_of("tar", "-chf", archive, *sorted(set(files)), "-C", root, ".")
        # These instructions of the Dockerfile need no base image.
        text = (ROOT / "Dockerfile").read_text().replace("\\\n", "")
        pattern = r"^(?:ENV|USER|VOLUME|HEALTHCHECK|ENTRYPOINT|CMD) .*"
        changes = re.findall(pattern, text, re.MULTILINE)
        changes.append("ENV PATH=/usr/local/bin:/usr/bin:/bin")
        output_of(
            *self._docker, "import", *(f"--change={each}" for each in changes), archive, "boredmesh")

    def shell(self, line: str) -> list[str]:
        """The words that run a command line beside docker-compose.yml, against this engine."""
        line = line.replace("docker compose", self._compose)
        return ["env", "--chdir", str(self.folder), *self._variables, "sh", "-c", line]

    def compose(self, *arguments: str) -> str:
        return output_of(*self.shell(f"docker compose {shlex.join(arguments)}"))

    def bored(self, *arguments: str) -> str:
        return self.compose("exec", "-T", "home", "bored", *arguments).strip()
