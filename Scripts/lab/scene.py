"""The fleet that the manual's transcripts show: three computers with the package and two models."""

import base64
import re
import shlex
import shutil
from concurrent.futures import ThreadPoolExecutor

from lab import package
from lab.commands import last_json
from lab.core import Lab
from lab.hub_mirror import EMBEDDER, SMALL
from lab.systemd import Host, swift_runtime
from lab.transcripts import COMPUTERS, masked, screen
from lab.waiting import until

# Generous, because other labs may be using the CPUs.
PATIENCE = 300
MEMORY, MEMORY_FOR_A_THIRD = "4G", "74M"
SERVICES = "bored-serve bored-node"
START = f"sudo systemctl start {SERVICES}"
ADJUSTMENTS = """
    # The nodes see no load, so that this machine's other work does not change what they do. They
    # see no terminals either: each lasts for one command, so a node's sample may or may not hit it.
    cat /proc/stat | sudo install -m 644 /dev/stdin /etc/stat
    printf '[Service]\\nBindReadOnlyPaths=/etc/stat:/proc/stat\\nTemporaryFileSystem=/dev/pts\\n' \\
        | sudo install -D -m 644 /dev/stdin /lib/systemd/system/bored-node.service.d/stat.conf
    # With a terminal of its own, sudo would echo the end of the input.
    echo 'Defaults !use_pty' | sudo tee /etc/sudoers.d/terminal
    for pager in less pager; do sudo ln -s /bin/cat /usr/local/bin/$pager; done"""


class Scene:
    """It is fresh after the installation, and standard once it is a fleet with smol and minilm."""

    def __init__(self, lab: Lab, hub: str) -> None:
        share = lab.directory / "share"
        share.mkdir()
        shutil.copy(lab.bored, share / "bored")
        with ThreadPoolExecutor() as pool:
            built = pool.submit(package.build, share / "bored", share)
            shared = [share, *swift_runtime(lab.bored)]
            self.computers = {name: Host(lab, name, hub, shared) for name in COMPUTERS}
            built.result()
        self.desk = self.computers["desk"]
        self.off: set[str] = set()
        self._first_addresses = {each.address: each for each in self.computers.values()}
        self._on_all(f"""{ADJUSTMENTS}
            sudo dpkg --install {share}/bored_*.deb
            sudo bored service set --memory {MEMORY}""")
        self._save("fresh")
        self._is_fresh = True
        # What `_state` gives while the standard scene is intact.
        self._standard: list[str] | None = None

    @property
    def _running(self) -> list[Host]:
        return [each for name, each in self.computers.items() if name not in self.off]

    def _on_all(self, commands: str) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda each: each.run(f"set -e\n{commands}"), self.computers.values()))

    def type(self, computer: str, command: str) -> tuple[int, list[str]]:
        """Runs a command in a terminal, and returns its exit code and the lines on the screen.

        Exported variables and the working directory last until `tidy`.
        """
        self._is_fresh = False
        # A computer comes back from `turn_off` with another address.
        for address, each in self._first_addresses.items():
            command = re.sub(rf"\b{re.escape(address)}\b", each.address, command)
        session = f"""stty columns 100 rows 50
            [ ! -e /tmp/session ] || source /tmp/session
            trap '{{ export -p; echo "cd ${{PWD@Q}}"; }} > /tmp/session' EXIT
            set -o pipefail\n{command}"""
        terminal = "TERM=xterm NO_COLOR=1 LANG=C.UTF-8 SHELL=/bin/bash"
        # Without Base64, Python would turn every carriage return into a line feed.
        done = self.computers[computer].attempt(
            f"set -o pipefail; {terminal} script -qec {shlex.quote(session)} /dev/null | base64",
            PATIENCE,
        )
        return done.returncode, screen(base64.b64decode(done.stdout).decode(errors="replace"))

    def tidy(self) -> None:
        """Turns every computer on, and empties the user's directory."""
        for name in sorted(self.off):
            self.turn_on(name)
        self._on_all("sudo find ~ -mindepth 1 -delete; rm -f /tmp/session")

    def data_files(self) -> set[str]:
        """The files in the data directories of the services and the user, as relative paths."""
        command = "sudo find /var/lib/bored ~/.bored -not -type d -printf '%P\\n'"
        listings = [each.attempt(command).stdout for each in self._running]
        return set("".join(listings).splitlines())

    def make_fresh(self) -> None:
        """As right after the installation."""
        self.tidy()
        if not self._is_fresh:
            self._restore("fresh")
        self._await_servers()
        self._is_fresh = True

    def make_standard(self) -> None:
        """Restores the scene only if it has changed."""
        if not self._standard:
            self.make_fresh()
            self._build()
        else:
            self.tidy()
            if self._standard == self._state():
                return
            self._restore("standard")
        self._is_fresh = False
        self._await_servers()
        self._await_fleet()
        self._load()
        self._standard = self._state()

    def _build(self) -> None:
        with ThreadPoolExecutor() as pool:
            code = self._short_code()
            pulls = f"bored pull {SMALL} --name smol && bored pull {EMBEDDER} --name minilm"
            pulled = pool.submit(self.desk.run, pulls)
            self.computers["laptop"].run(f"bored join {code}")
            self.computers["attic"].run(f"bored join {self._short_code()}")
            pulled.result()
        self._save("standard")

    def _short_code(self) -> str:
        """Unlike a long one, it leaves no invitation open."""
        return str(re.findall(r"\d{4}-\d{4}-\d{4}", self.desk.run("bored invite --short"))[0])

    def _save(self, name: str) -> None:
        self._on_all(f"""sudo systemctl stop {SERVICES}
            sudo tar -C / -cf /var/{name}.tar var/lib/bored etc/bored\n{START}""")

    def _restore(self, name: str) -> None:
        # All stop before any starts, so that none learns of the later state from another.
        self._on_all(f"sudo systemctl stop {SERVICES}")
        # With `key-origin`, a node would notice that its key has been copied, and replace it.
        self._on_all(f"""sudo rm -rf /var/lib/bored /etc/bored /etc/systemd/system/bored-*.d
            sudo tar -C / -xf /var/{name}.tar --exclude key-origin
            sudo systemctl daemon-reload
            sudo systemctl reset-failed\n{START}""")

    def _state(self) -> list[str]:
        files = f"""cd /var/lib/bored; sudo grep -r . /etc/bored
            sudo cksum joined policy shared-models; sudo wc -c members-*
            ls -d pause phone-key api-keys.db batches; systemctl is-active {SERVICES}"""
        with ThreadPoolExecutor() as pool:
            states = pool.map(lambda each: each.attempt(files).stdout, self.computers.values())
            # A computer counts as working for a moment after a request.
            status = self.desk.attempt("bored status").stdout.replace("working", "ready")
            return [masked(status), *states]

    def _load(self) -> None:
        """A prompt runs without the node if that has yet to notice the model."""
        prompt = "bored run smol Hi --max-tokens 1 --wait 100; bored status"
        until("smol is loaded", lambda: re.search(
            r"^smol .*  loaded$", self.desk.attempt(prompt).stdout, re.MULTILINE), PATIENCE)

    def split(self) -> None:
        """Leaves each computer the memory for a third of smol."""
        self._on_all(f"sudo bored service set --memory {MEMORY_FOR_A_THIRD}")
        self._await_fleet()
        self._load()

    def turn_off(self, name: str) -> None:
        self.computers[name].shut_down()
        self.off.add(name)
        self._await_fleet()

    def turn_on(self, name: str) -> None:
        self.computers[name].boot_again()
        self.off.remove(name)
        self._await_fleet()

    def _await_servers(self) -> None:
        probe = "bored counters && curl --silent --fail http://127.0.0.1:7777/v1/models"
        until("the services answer", lambda: all(
            each.attempt(probe).returncode == 0 for each in self.computers.values()), PATIENCE)

    def _await_fleet(self) -> None:
        """Waits until every running computer knows which members are online."""

        def knows(computer: Host) -> bool:
            done = computer.attempt("bored fleet list --json")
            members = last_json(done.stdout or "{}").get("members", [])
            return bool(members) and all(
                (row["state"] == "offline") == (row["name"] in self.off)
                for row in members if row["kind"] == "computer" and not row["revoked"])

        with ThreadPoolExecutor() as pool:
            until("the fleet has noticed", lambda: all(pool.map(knows, self._running)), PATIENCE)
