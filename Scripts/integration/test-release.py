#!/usr/bin/env python3
"""Installs a release in systems that have neither Swift nor our libraries, and uses it there.

    test-release.py RELEASE_DIRECTORY [SYSTEM...]

The systems are minimal Debians (bookworm, trixie, sid), and BusyBox with glibc-2.28 or with no-libc,
which stands in for Alpine. Needs root and micromamba, and keeps 2 GB in .build/roots.
"""

import functools
import os
import shutil
import ssl
import subprocess
import sys
import threading
import time
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT, hub_mirror
from lab.commands import last_json, output_of
from lab.errors import expect
from lab.hub_mirror import SMALL, VISION
from lab.isolation import isolated

ROOTS = ROOT / ".build/roots"
# Python and uv, with libraries of their own that the system's loader does not search.
TOOLS = ROOTS / "tools"
SYSTEMS = ("glibc-2.28", "no-libc", "bookworm", "trixie", "sid")
DEMO = "A mesh is a group of computers"


def create_system(name: str, root: Path) -> None:
    if name not in ("glibc-2.28", "no-libc"):
        mirrors = output_of("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian")
        output_of("debootstrap", "--variant=minbase", name, root, mirrors.split()[0])
        shutil.copy("/bin/busybox", root / "usr/local/bin/wget")
        return
    (root / "bin").mkdir(parents=True)
    shutil.copy("/bin/busybox", root / "bin")
    output_of("chroot", root, "/bin/busybox", "--install", "-s", "/bin")
    if name == "glibc-2.28":
        sysroot = TOOLS / "x86_64-conda-linux-gnu/sysroot"
        shutil.copytree(sysroot / "lib64", root / "lib64", symlinks=True)
        shutil.copy(sysroot / "usr/bin/getconf", root / "bin")


def prepare() -> None:
    expect(len(sys.argv) > 1, str(__doc__))
    packages = ("debootstrap", "busybox-static", "libjpeg-turbo-progs")
    output_of(ROOT / "Scripts/setup/need.sh", *packages)
    hub_mirror.download([SMALL, VISION])
    if not (TOOLS / "bin/uvx").exists():
        output_of(
            "micromamba", "create", "--yes", "--prefix", TOOLS, "--override-channels",
            "--channel", "conda-forge", "python=3.13", "uv", "sysroot_linux-64=2.28",
        )  # fmt: skip
    for name in sys.argv[2:] or SYSTEMS:
        if not (ROOTS / name).exists():
            shutil.rmtree(ROOTS / "new", ignore_errors=True)
            create_system(name, ROOTS / "new")
            (ROOTS / "new").rename(ROOTS / name)


class System:
    """A copy of a system, in which a user without an account runs commands."""

    def __init__(self, name: str, work: Path, mounts: dict[str, Path]) -> None:
        self.root = work / name
        output_of("cp", "-a", ROOTS / name, self.root)
        for target, source in (mounts | {"proc": Path("/proc"), "dev": Path("/dev")}).items():
            output_of("mount", "--mkdir", "--bind", "-o", "ro", source, self.root / target)
        output_of("install", "-d", "-m", "1777", self.root / "tmp", self.root / "user")
        (self.root / "etc").mkdir(exist_ok=True)
        (self.root / "etc/hosts").write_text("127.0.0.1 hub\n")

    def shell(self, command: str) -> list[str]:
        return [
            "chroot", "--userspec=1234:1234", str(self.root), "/bin/env", "-i", "HOME=/user",
            "PATH=/user/.local/bin:/usr/local/bin:/usr/bin:/bin", "sh", "-ec", command,
        ]  # fmt: skip

    def run(self, command: str) -> str:
        return output_of(*self.shell(command))

    def install(self, url: str) -> float:
        """Returns the seconds from the installer's start to the demo's first token."""
        start = time.monotonic()
        self.run(f"wget -q -O - {url}/install.sh | sh -s -- {url}")
        with subprocess.Popen(self.shell("bored demo --json"), stdout=subprocess.PIPE) as demo:
            times = [time.monotonic() - start for line in demo.stdout or () if b'"delta"' in line]
        expect(demo.returncode == 0 and times, "the demo failed")
        return times[0]

    def chat(self) -> None:
        """Types non-ASCII text on a terminal. Some of the systems have no locales."""
        keyboard, terminal = os.openpty()
        os.write(keyboard, "héllo 世\n/save /tmp/chat.json\n/exit\n".encode())
        command = self.shell("TERM=xterm bored chat --alone --max-tokens 1")
        subprocess.run(
            command, stdin=terminal, stdout=terminal, stderr=terminal, timeout=120, check=True
        )
        saved = self.run("cat /tmp/chat.json")
        expect("héllo 世" in saved, saved)

    def trust(self, hub: str, certificate: Path) -> None:
        """Checks that the hub is refused, and then adds its certificate where RHEL has them."""
        refusal = self.run(f"! HF_ENDPOINT={hub} bored pull {VISION} 2>&1")
        expect("self-signed" in refusal, refusal)
        bundle = self.root / "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"
        output_of("install", "-D", "-m", "644", certificate, bundle)

    def use(self, bored: str, hub: str) -> tuple[str, str]:
        """Returns the responses of an imported text model and of a downloaded vision model."""
        expect(DEMO in self.run(f"{bored} demo"), "the demo has another text")
        self.run(f"{bored} model import /models/{SMALL} --name text")
        self.run(f"HF_ENDPOINT={hub} {bored} pull {VISION} --name vision")
        ask = f"{bored} prompt --alone --json --temperature 0 --max-tokens 12 --model"
        text = last_json(self.run(f"{ask} text 'What is the capital of France?'"))["text"]
        question = "--image /share/circle.jpg --image-tokens 64 'What color is the circle?'"
        seen = last_json(self.run(f"{ask} vision {question}"))["text"]
        expect("Paris" in text and "red" in seen.lower(), f"the responses are {text!r}, {seen!r}")
        self.run("rm -r ~/.bored")
        return text, seen


class QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass


def draw_circle(folder: Path) -> None:
    span = range(-128, 128)
    pixels = (b"\xe0\0\0" if x * x + y * y < 8000 else b"\xff" * 3 for y in span for x in span)
    (folder / "circle.ppm").write_bytes(b"P6 256 256 255\n" + b"".join(pixels))
    output_of("cjpeg", "-outfile", folder / "circle.jpg", folder / "circle.ppm")


def test(work: Path) -> None:
    release, share = Path(sys.argv[1]), work / "share"
    share.mkdir()
    draw_circle(share)
    output_of(
        "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=hub",
        "-keyout", share / "key", "-out", share / "certificate",
    )  # fmt: skip
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(share / "certificate", share / "key")
    web = ThreadingHTTPServer(("127.0.0.1", 80), functools.partial(QuietHandler, directory=release))
    threading.Thread(target=web.serve_forever, daemon=True).start()
    mounts = {"share": share, "release": release, "models": hub_mirror.CACHE, "tools": TOOLS}
    uvx = "/tools/bin/uvx --python /tools/bin/python --no-index --find-links /release boredmesh"
    responses = set()
    with hub_mirror.serving("127.0.0.1", tls) as mirror:
        hub = mirror.url.replace("127.0.0.1", "hub")
        for name in sys.argv[2:] or SYSTEMS:
            system = System(name, work, mounts)
            seconds = system.install("http://127.0.0.1")
            system.chat()
            system.trust(hub, share / "certificate")
            responses.add(system.use("bored", hub))
            print(f"{name}: the archive works, with the first token after {seconds:.1f} s")
            system.run("sh /release/install.sh --uninstall")
            if name != "no-libc":
                responses.add(system.use(uvx, hub))
                print(f"{name}: the wheel works")
    expect(len(responses) == 1, f"the responses differ: {responses}")


if __name__ == "__main__":
    with isolated(prepare=prepare, in_memory=True) as directory:
        test(directory)
