"""Tests install.sh and the wheel, with real release files around a script that prints its version.

    test_installer.py BORED    the program that writes the man pages
"""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[2] / "Packaging/release"
ARCHIVE = "bored-linux-amd64.tar.gz"


def run(*command, **options):
    return subprocess.run(command, capture_output=True, text=True, check=True, **options).stdout


def script(path, text):
    path.unlink(missing_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def make_release(version, key, names=("amd64",), ending=""):
    folder, program, key = Path(tempfile.mkdtemp(dir=WORK)), WORK / "program", WORK / key
    if not key.exists():
        run("minisign", "-G", "-W", "-s", key, "-p", key.with_suffix(".pub"))
    licenses = Path(tempfile.mkdtemp(dir=WORK))
    (licenses / f"library-{version}").write_text("A notice")
    environment = os.environ | {"HOST_BORED": BORED, "LICENSES": str(licenses)}
    environment["SOURCE_DATE_EPOCH"] = "1797796800"
    for name in names:
        script(program, f"echo bored {version} {name}{ending}")
        run(SCRIPTS / "archive.sh", program, name, "any", folder, env=environment)
    run(SCRIPTS / "sign.sh", folder, key, env=environment)
    return folder


def files(folder):
    return {p.relative_to(folder): p.read_bytes() for p in folder.rglob("*") if p.is_file()}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = (self.server.release / self.path[1:]).read_bytes()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body[:100])
        if self.server.goes_on():
            self.wfile.write(body[100:])

    def log_message(self, *_):
        pass


class InstallerTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.first = make_release(1, "ours", ("amd64", "amd64-static", "arm64", "arm64-static"))
        cls.second = make_release(2, "ours")

    def setUp(self):
        self.home = Path(tempfile.mkdtemp(prefix="Zoë's home ", dir=WORK))
        self.program = self.home / ".local/bin/bored"
        # An ordinary user's computer, with BusyBox as its only programs.
        self.tools = Path(tempfile.mkdtemp(dir=WORK))
        run(shutil.which("busybox"), "--install", "-s", self.tools)
        script(self.tools / "id", "echo 1000")
        self.pretend("x86_64", "glibc 2.28")
        self.environment = {"HOME": self.home, "TMPDIR": self.home, "PATH": self.tools}

    def pretend(self, cpu, libc, bits=64):
        script(self.tools / "uname", f'[ "$1" = -s ] && echo Linux || echo {cpu}')
        script(self.tools / "getconf", f'[ "$1" = LONG_BIT ] && echo {bits} || echo {libc}')

    def add(self, tool):
        (self.tools / tool).symlink_to(shutil.which(tool))

    def install(self, *arguments):
        return run("/bin/sh", self.first / "install.sh", *arguments, env=self.environment)

    def refuse(self, reason, *arguments):
        before = files(self.home)
        with self.assertRaises(subprocess.CalledProcessError) as caught:
            self.install(*arguments)
        self.assertIn(reason, caught.exception.stderr)
        self.assertEqual(files(self.home), before)

    def serve(self, release, goes_on=lambda: True):
        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        server.release, server.goes_on = release, goes_on
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}/"

    def test_installs_upgrades_and_uninstalls(self):
        self.assertIn("export PATH=", self.install(self.serve(self.first)))
        self.assertEqual(run(self.program), "bored 1 amd64\n")
        self.assertTrue((self.home / ".local/share/man/man1/bored.1").exists())
        self.program.with_name("other").write_text("mine")
        self.program.with_suffix(".new-1").write_text("from a run that was killed")
        self.add("curl")
        self.add("minisign")
        self.install(self.serve(self.second))
        self.assertEqual(run(self.program), "bored 2 amd64\n")
        self.assertEqual([p.name for p in self.home.rglob("library-*")], ["library-2"])
        self.install("--uninstall")
        self.assertEqual(files(self.home), {Path(".local/bin/other"): b"mine"})
        self.assertFalse((self.home / ".local/share/doc/bored").exists())
        self.refuse("installed nothing", "--uninstall")

    def test_the_manual_is_installed_with_working_links(self):
        self.install(self.serve(self.first))
        manual = self.home / ".local/share/doc/bored/manual"
        targets = set()
        for page in manual.rglob("*.md"):
            text = re.sub(r"```.*?```|`[^`]*`", "", page.read_text(), flags=re.DOTALL)
            links = re.findall(r"\]\(([^)#:\s]+)[)#]", text)
            targets |= {(page.parent / link).resolve() for link in links}
        self.assertIn(manual.resolve() / "docs/README.md", targets)
        self.assertIn(".png", {target.suffix for target in targets})
        self.assertEqual([target for target in targets if not target.exists()], [])

    def test_picks_the_build_for_the_computer(self):
        for computer, name in (
            (("aarch64", "glibc 2.36"), "arm64"), (("aarch64", "glibc 2.36", 32), "arm64-static"),
            (("x86_64", "glibc 2.27"), "amd64-static"), (("x86_64", ""), "amd64-static"),
        ):  # fmt: skip
            self.pretend(*computer)
            self.install()
            self.assertEqual(run(self.program), f"bored 1 {name}\n")
        self.pretend("armv7l", "glibc 2.36", 32)
        self.refuse("64-bit")

    def test_an_altered_release_changes_nothing(self):
        self.install()
        self.refuse("needs minisign", self.second)
        forged = make_release(3, "theirs")
        altered = shutil.copytree(self.second, self.tools / "altered")
        shutil.copy(forged / ARCHIVE, altered)
        self.refuse("wrong checksum", altered)
        shutil.copy(forged / "SHA256SUMS", altered)
        for tool in ("openssl", "minisign"):
            self.add(tool)
            self.refuse("not signed", forged)
            self.refuse("not signed", altered)
            self.assertIn("Installed bored 2", self.install(self.second))

    def test_an_interrupted_download_changes_nothing(self):
        self.install()
        self.refuse("Nothing was changed", self.serve(self.second, lambda: False))
        before, started = files(self.home), threading.Event()

        def interrupt():
            started.wait(60)
            os.killpg(installer.pid, signal.SIGTERM)

        installer = subprocess.Popen(
            ["/bin/sh", self.first / "install.sh", self.serve(self.second, interrupt)],
            env=self.environment, start_new_session=True, stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )  # fmt: skip
        started.set()
        self.assertEqual(installer.wait(60), 130)
        self.assertEqual(files(self.home), before)

    def test_a_part_of_the_script_does_nothing(self):
        text = (self.first / "install.sh").read_bytes().strip()
        for end in [*range(0, len(text), 199), *range(len(text) - 30, len(text) + 1)]:
            subprocess.run(
                ["/bin/sh", "-s", self.first], input=text[:end], env=self.environment,
                capture_output=True, check=False,
            )  # fmt: skip
            self.assertEqual(bool(files(self.home)), end == len(text))

    def test_a_program_that_does_not_run_replaces_nothing(self):
        self.install()
        self.add("minisign")
        self.refuse("does not run", make_release(4, "ours", ending="; exit 1"))

    def test_mistakes_are_named(self):
        self.refuse("need root", "--services")
        self.refuse("Unknown option", "--service")
        self.refuse("needs a directory", "--prefix")
        self.refuse("Can't get", self.home / "missing")
        (self.home / "file").touch()
        self.refuse("Can't write", "--prefix=~/file")
        self.program.parent.mkdir(parents=True)
        self.program.symlink_to("/bin/true")
        self.refuse("another installation")
        script(self.program, "echo mine")
        self.refuse("another program")

    def test_packing_again_gives_the_same_bytes(self):
        self.addCleanup(os.umask, os.umask(0o077))
        self.assertEqual(files(make_release(2, "ours")), files(self.second))

    def test_pip_installs_both_commands(self):
        wheel = next(self.second.glob("*.whl"))
        run(sys.executable, "-m", "pip", "install", "--no-index", "--target", self.home, wheel)
        (self.tools / "boredmesh").symlink_to(self.home / "bin/boredmesh")
        for command in (self.home / "bin/bored", self.tools / "boredmesh"):
            self.assertEqual(run(command), "bored 2 amd64\n")


if __name__ == "__main__":
    BORED = os.path.abspath(sys.argv.pop(1))
    if missing := [t for t in ("busybox", "curl", "minisign", "openssl") if not shutil.which(t)]:
        print(f"SKIPPED: the installer's tests need: sudo apt-get install {' '.join(missing)}")
        sys.exit()
    with tempfile.TemporaryDirectory(prefix="bored-installer-") as work:
        WORK = Path(work)
        unittest.main()
