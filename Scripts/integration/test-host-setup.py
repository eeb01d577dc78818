#!/usr/bin/env python3
"""Runs the setup for Windows and macOS against mocks, with a booted Linux computer as the VM.

    test-host-setup.py BORED

Needs root. Installs PowerShell and yq from conda-forge in .build/host-tools.
"""

import json
import os
import plistlib
import shlex
import shutil
import sys
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import PACKAGE, ROOT
from lab.commands import attempt, output, output_of, running
from lab.core import Lab
from lab.errors import Unavailable, expect
from lab.isolation import isolated
from lab.systemd import CONFINED, PATH, Host, swift_runtime
from lab.waiting import until

TOOLS = ("/lib/systemd/systemd", "/usr/bin/python3", "cc", "dpkg-shlibdeps", "nft", "sudo")
MOCKS = PACKAGE / "host-mocks"
COMMANDS = "wsl.exe limactl launchctl id sysctl scutil ps ioreg pmset route ipconfig sleep"
RELEASE = "Zoë's release (1)"
POWER = (
    "plugged=no battery=80 full=no", "plugged=yes battery=80 full=no",
    "plugged=yes battery=80 full=yes", "plugged=yes",
)  # fmt: skip
MEMORY = "memory=12GB # BoredMesh set 12GB"
MIRRORED = "networkingMode=mirrored # BoredMesh set mirrored"
# A .wslconfig's encoding, and its text before and after the setup.
CONFIGS = [
    ("cp1252", "# Zoë\n[other]\nmemory=1",
     f"# Zoë\n[other]\nmemory=1\n[wsl2] # BoredMesh\n{MIRRORED}\n{MEMORY}"),
    ("utf-8-sig", "[wsl2] # 内存\n#memory=2GB\n[experimental]\nNETWORKINGMODE=nat\n",
     f"[wsl2] # 内存\n{MEMORY}\n#memory=2GB\n[experimental]\n"
     + f"{MIRRORED}, was: NETWORKINGMODE=nat\n"),
    ("utf-16", "[WSL2]\r\nswap=0\r\n[wsl2]\r\n Memory = 4GB # $1 ë\r\nmemory=5GB\r\n",
     f"[WSL2]\r\n{MIRRORED}\r\nswap=0\r\n[wsl2]\r\n"
     + f"{MEMORY}, was:  Memory = 4GB # $1 ë\r\nmemory=5GB\r\n"),
]  # fmt: skip
# Connects to the node's port as Lima's guest agent does, and prints the sources that arrive there.
SOURCES = """
from socket import *
node = socket(AF_INET6, SOCK_DGRAM)
node.bind(("::", 7777))
for family, address in (AF_INET, "0.0.0.0"), (AF_INET6, "::"):
    agent = socket(family, SOCK_DGRAM)
    agent.connect((address, 7777))
    agent.send(b"?")
    source = node.recvfrom(1)[1]
    node.sendto(source[0].encode(), source)
    print(agent.recv(99).decode())
"""


def same(found: object, wanted: object) -> None:
    expect(found == wanted, f"expected {wanted!r}\nbut found {found!r}")


class Desktop:
    """A user's account on a mocked computer. Without a guest, commands in the VM do nothing."""

    def __init__(self, share: Path, command: Sequence[str | Path], guest: Host | None) -> None:
        self.command = command
        self.mock = Path(tempfile.mkdtemp(dir=share))
        self.home = self.mock / "Zoë & 李's [home]"
        self.home.mkdir()
        self.config = self.home / ".wslconfig"
        self.env = {
            "PATH": f"{share}/bin:{ROOT}/.build/host-tools/bin:{PATH}", "LANG": "C.UTF-8",
            "MOCK": str(self.mock), "GUEST": "true", "LD_LIBRARY_PATH": f"{share}/bin",
            "SCRIPT": f"{share}/{RELEASE}/setup-windows.ps1", "POWERSHELL_TELEMETRY_OPTOUT": "1",
            **dict.fromkeys(("HOME", "USERPROFILE", "LOCALAPPDATA"), str(self.home)),
            **{f"XDG_{kind}_HOME": f"{share}/xdg" for kind in ("CACHE", "CONFIG", "DATA")},
        }  # fmt: skip
        if guest:
            enter = self.mock / "enter"
            words = ["nsenter", "-t", guest.pid, "--all", *CONFINED, "env", "-i", f"PATH={PATH}"]
            words += ["sh", "-c", 'echo $$ > /run/last.pid; exec "$@"', "sh"]
            enter.write_text(f'#!/bin/sh\nexec {shlex.join(words)} "$@"\n')
            enter.chmod(0o755)
            self.env["GUEST"] = str(enter)

    def setup(self, answers: str, *options: str, code: int = 0, says: str = "", **env: str) -> None:
        """Runs the script, which has to ask one question for each letter of `answers`."""
        lines = "".join(f"{answer}\n" for answer in answers)
        done = attempt(*self.command, *options, text=lines, env=self.env | env, seconds=120)
        printed = done.stdout + done.stderr
        expect(
            (done.returncode, printed.count("[y/N]")) == (code, len(answers)) and says in printed,
            f"with {answers!r} {options} {env}:\n{printed}(exit code {done.returncode})",
        )

    def has(self, names: str) -> None:
        """Checks what is set up."""
        same({"vm", "agent", "login", "rule"} & set(os.listdir(self.mock)), set(names.split()))

    def files(self) -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in self.home.rglob("*") if path.is_file()}

    def run(self, *command: str | Path) -> str:
        return output(attempt(*command, env=self.env, seconds=60))


def windows(share: Path, guest: Host | None = None) -> Desktop:
    return Desktop(share, ["pwsh", "-NoProfile", "-File", MOCKS / "windows.ps1"], guest)


def macos(share: Path, guest: Host | None = None) -> Desktop:
    # A Mac's sh is bash. The other runs use this system's sh.
    shell = ["bash", "--posix"] if guest else ["sh"]
    return Desktop(share, [*shell, share / RELEASE / "setup-macos.sh"], guest)


def expect_report(guest: Host, power: str, address: str = "address=192.168.1.5:7777") -> None:
    words = f"load=37 idle=12 {power} {address}"
    guest.run("sudo rm -f /run/bored-host")
    read = "cat /run/bored-host"
    until(f"the VM has {words}", lambda: guest.attempt(read).stdout.split() == words.split(), 30)


def end_receiver(guest: Host) -> None:
    """Ends the VM's side of the reports, as a shutdown would."""
    guest.run("sudo kill $(cat /run/last.pid)")


def test_windows(share: Path, guest: Host) -> None:
    guest.run("sudo touch /sbin/init; printf '[user]\\ndefault=root' | sudo tee /etc/wsl.conf")
    pc = windows(share, guest)
    pc.setup("yyyyyy")
    pc.has("vm agent login rule")
    same(guest.run("cat /etc/wsl.conf"), "[boot]\nsystemd=true\n[user]\ndefault=root")
    rule = json.loads((pc.mock / "rule").read_text())
    same((rule["Protocol"], rule["LocalPorts"]), ("UDP", 7777))
    bored = (pc.home / "Microsoft/WindowsApps/bored.cmd").read_text()[1:].split()[:-1]
    pc.run(*bored, "service", "set", "--memory", "300M")
    pc.run(*bored, "invite")
    before = pc.run(*bored, "key"), pc.run(*bored, "service", "show"), pc.config.read_bytes()

    *_, script, option = shlex.split((pc.mock / "login").read_text())
    with running(*pc.command, option, env=pc.env | {"SCRIPT": script}, cwd=pc.mock) as agent:
        for power, words in zip(("0 1 80", "1 9 80", "1 1 80", "1 128 255"), POWER, strict=True):
            (pc.mock / "power").write_text(power)
            expect_report(guest, words)
        # WSL restarts, and falls back to NAT.
        (pc.mock / "applied").unlink()
        end_receiver(guest)
        expect_report(guest, words, address="")
        pc.setup("")
        until("an upgrade ends the old agent", lambda: agent.poll() == 0)
    same((pc.run(*bored, "key"), pc.run(*bored, "service", "show"), pc.config.read_bytes()), before)
    pc.setup("n", "-Uninstall")
    same(pc.files(), {})
    pc.has("vm agent")
    pc.setup("y", "-Uninstall")
    pc.has("agent")


def test_wslconfig(share: Path) -> None:
    for encoding, before, after in CONFIGS:
        pc = windows(share)
        pc.config.symlink_to("dotfile")
        pc.config.write_bytes(before.encode(encoding))
        files = pc.files()
        pc.setup("yyynnn", "-MemoryGB", "12")
        same((pc.home / "dotfile").read_bytes(), after.encode(encoding))
        if encoding == "utf-16":
            pc.setup("ynnn", "-MemoryGB", "10")
        pc.setup("n", "-Uninstall")
        same(pc.files(), files)
    pc.config.write_text(CONFIGS[0][2].replace("=12GB", "=6GB") + "\nswap=0\n")
    pc.setup("n", "-Uninstall")
    same(pc.config.read_text(), CONFIGS[0][1] + "\n[wsl2]\nmemory=6GB\nswap=0\n")


def test_windows_refusals(share: Path) -> None:
    pc = windows(share)
    pc.setup("n", code=1)
    pc.setup("", code=1, says="2.4.4", WSL="2.3.26.0")
    pc.setup("y", code=1, says="Restart Windows", NEEDS_REBOOT="1")
    pc.has("")
    pc.setup("y", code=1, FAIL="setup-guest.sh install")
    same(pc.files(), {})
    pc.setup("nnn", says="can't connect")
    expect(not pc.config.exists(), "a declined setting was written")
    pc.config.write_text("[wsl2]\nmemory=4GB\n")
    pc.setup("n", says="can't connect", BUILD="19045")
    pc.setup("yynn", code=1, says="canceled", FAIL="UAC")
    pc.has("vm agent")


def test_macos(share: Path, guest: Host) -> None:
    mac = macos(share, guest)
    mac.setup("yyy")
    bored = mac.home / ".local/bin/bored"
    expect("Zoes-MacBook" in mac.run(bored, "service", "show"), "the node lacks the Mac's name")
    mac.run(bored, "invite")
    mac.run(bored, "service", "set", "--name", "attic")
    before = mac.run(bored, "key"), mac.run(bored, "service", "show")
    mac.setup("", "--memory", "12")
    same((mac.run(bored, "key"), mac.run(bored, "service", "show")), before)
    same(mac.run("yq", ".memory", mac.mock / "vm.yaml"), "12\n")

    job = plistlib.loads((mac.home / "Library/LaunchAgents/org.boredmesh.agent.plist").read_bytes())
    (mac.mock / "vm").write_text("Broken\n")
    battery = "Power'\n -InternalBattery-0 (id=7)\t80%;"
    states = (
        f"'Battery {battery} discharging; 3:10 remaining", f"'AC {battery} charging; (no estimate)",
        f"'AC {battery} AC attached; not charging", "'AC Power'",
    )  # fmt: skip
    with running(*job["ProgramArguments"], env=mac.env) as agent:
        for power, words in zip(states, POWER, strict=True):
            (mac.mock / "power").write_text(f"Now drawing from {power}\n")
            expect_report(guest, words)
        end_receiver(guest)
        until("the agent ends with its VM", lambda: agent.poll() == 1)
    shutil.copy(share / RELEASE / "lima.yaml", mac.mock / "vm.yaml")
    with running(*job["ProgramArguments"], env=mac.env):
        expect_report(guest, words, address="")
        end_receiver(guest)

    guest.run("sudo systemctl stop bored-serve bored-node")
    probe = f"timeout 20 python3 -c {shlex.quote(SOURCES)}"
    same(guest.run(f"sudo {probe}").split(), ["::ffff:192.168.5.254", "fd62:6f72:6564::1"])
    same(guest.run(probe).split(), ["::ffff:127.0.0.1", "::1"])
    damaged = shutil.copytree(share / RELEASE, mac.mock / "damaged")
    os.truncate(next(damaged.glob("*.deb")), 1000)
    mac.command = ["sh", damaged / "setup-macos.sh"]
    mac.setup("n", code=1, says="wrong checksum")
    mac.setup("n", "--uninstall")
    same(mac.files(), {})
    mac.has("vm")
    mac.setup("y", "--uninstall")
    mac.has("")


def test_macos_refusals(share: Path) -> None:
    mac = macos(share)
    other = mac.home / ".local/bin/bored"
    other.parent.mkdir(parents=True)
    other.write_text("another program")
    for options in ("--memory", "--memory 8G", "--memory 16", "--uninstall now"):
        mac.setup("", *options.split(), code=64)
    mac.setup("n", code=1)
    mac.setup("y", code=255, FAIL="create")
    mac.has("")
    mac.setup("yn", code=255, FAIL="limactl start")
    mac.setup("n", code=255, FAIL="setup-guest.sh install")
    mac.setup("nn", says="can't connect")
    mac.has("vm agent")
    expect(not (mac.home / "Library/LaunchAgents").exists(), "a declined login item was added")
    mac.setup("", "--uninstall", code=255, FAIL="limactl stop")
    mac.setup("n", "--uninstall")
    same(mac.files(), {other: b"another program"})


def prepare() -> None:
    expect(len(sys.argv) == 2, str(__doc__))
    packages = "powershell=7.6.6", "go-yq=4.53.2"
    done = attempt(ROOT / "Scripts/setup/conda.sh", "host-tools", *packages)
    if done.returncode:
        raise Unavailable(f"PowerShell and yq. {done.stderr.strip()}")


def test(lab: Lab) -> None:
    share = lab.directory / "share"
    release = shutil.copytree(ROOT / "Packaging/hosts", share / RELEASE)
    expect((release / "setup-windows.ps1").read_bytes().isascii(), "PowerShell 5.1 needs ASCII")
    output_of("env", "COMPRESSION=none", ROOT / "Packaging/deb.sh", lab.bored, release)
    output_of("env", "--chdir", release, "sh", "-c", "sha256sum *.deb > SHA256SUMS")
    (share / "bin").mkdir()
    for name in COMMANDS.split():
        os.symlink(MOCKS / "commands.sh", share / "bin" / name)
    for name in ("user32", "kernel32"):
        output_of("cc", "-shared", "-fPIC", "-o", share / f"bin/{name}.so", MOCKS / "windows.c")
    shared = [share, *swift_runtime(lab.bored)]
    wsl, lima = Host(lab, "wsl", "", shared), Host(lab, "lima", "", shared)
    with ThreadPoolExecutor() as pool:
        # The agent compiles C# as it starts, so no other PowerShell may take its CPU time.
        for run in [pool.submit(test_windows, share, wsl), pool.submit(test_macos, share, lima)]:
            run.result()
        others = test_wslconfig, test_windows_refusals, test_macos_refusals
        for run in [pool.submit(each, share) for each in others]:
            run.result()
    print("Against mocks, the scripts for Windows and macOS install, report, upgrade and remove")


if __name__ == "__main__":
    with isolated(*TOOLS, prepare=prepare, in_memory=True), Lab(Path(sys.argv[1])) as lab:
        test(lab)
