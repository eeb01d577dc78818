#!/usr/bin/env python3
"""Upgrades the services under systemd, from the packages of earlier releases and with install.sh.

    test-services.py BORED [COMMIT=PROGRAM...]

Each earlier package is made by that commit's own scripts, from the program that was built there. The
default is 815f528's package with BORED in it. Needs root and the repository's history.
"""

import os
import shutil
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT
from lab.commands import attempt, last_json, output_of
from lab.core import Lab
from lab.errors import Failure, Unavailable, expect
from lab.isolation import isolated
from lab.systemd import Host, swift_runtime
from lab.waiting import until

TOOLS = ("/lib/systemd/systemd", "curl", "dpkg-shlibdeps", "git", "ip", "minisign", "sudo")
UNITS = "bored-node bored-serve"
DATA = "--data /var/lib/bored"
CURL = "curl --silent --fail-with-body http://127.0.0.1:7777/v1"
REQUEST = '{"model": "mine", "seed": 7, "messages": [{"role": "user", "content": "Hello"}]}'


def earlier_releases() -> dict[str, str]:
    return dict(word.split("=", 1) for word in sys.argv[2:]) or {"815f528": sys.argv[1]}


def prepare() -> None:
    expect(len(sys.argv) > 1, str(__doc__))
    for commit in earlier_releases():
        if attempt("git", "-C", ROOT, "cat-file", "-e", commit).returncode:
            raise Unavailable(f"a clone with commit {commit}")


def package(sources: Path, program: str, folder: Path) -> str:
    script = sources / "Packaging/deb.sh"
    return output_of("env", "COMPRESSION=none", script, os.path.abspath(program), folder).strip()


def wait_for_server(computer: Host) -> None:
    """Also checks that the server demands its key."""
    probe = f"{CURL}/models --output /dev/null --write-out '%{{http_code}}'"
    try:
        status = until("the server listens", lambda: int(computer.attempt(probe).stdout))
    except Failure as error:
        raise Failure(f"{error}\n{computer.run('sudo journalctl -n 30')}") from None
    expect(status == 401, f"a request without the key gets status {status}")


def settle_in(computer: Host, share: Path) -> None:
    """Gives the services edited settings, a fleet and a model, in ways that every release has."""
    computer.run(f"""set -e
        sudo systemctl stop {UNITS}
        echo BORED_MEMORY=300M | sudo tee -a /etc/bored/node.env
        echo BORED_RUN=always | sudo tee -a /etc/bored/node.env
        echo BORED_KEY=a-secret-of-some-length | sudo tee -a /etc/bored/serve.env
        sudo -u bored bored fleet new home {DATA}
        sudo bored model import {share}/boredling.gguf --name mine --service
        sudo systemctl reset-failed
        sudo systemctl restart {UNITS}""")


def state(computer: Host) -> dict[str, object]:
    """What an upgrade has to keep, as the running services show it."""
    wait_for_server(computer)
    chat = f"{CURL}/chat/completions --oauth2-bearer a-secret-of-some-length --json '{REQUEST}'"
    response = last_json(computer.run(chat))["choices"][0]["message"]["content"]
    computer.run(f"sudo systemctl is-active bored-node && sudo -u bored bored fleet list {DATA}")
    node = computer.run("sudo systemctl show --property MainPID --value bored-node").strip()
    return {
        "response": response,
        "id": last_json(computer.run(f"sudo -u bored bored key --json {DATA}"))["id"],
        "fleet": computer.run("sudo sh -c 'sha256sum /var/lib/bored/joined'"),
        "limit": computer.run(f"sudo grep -z ^BORED_MEMORY= /proc/{node}/environ"),
        "settings": computer.run("sudo cat /etc/bored/{node,serve}.env"),
        "modes": computer.run("stat -c %a /etc/bored/{node,serve}.env").split(),
    }


def ledger(computer: Host) -> int | None:
    """The bytes of traffic in the node's ledger, or None in a release without one."""
    done = computer.attempt(f"sudo -u bored bored earnings --json {DATA}")
    return None if done.returncode == 64 else int(last_json(done.stdout)["total"]["traffic_bytes"])


def check_services(computer: Host, before: dict[str, object], program: str) -> None:
    after = state(computer)
    expect(after == before and after["modes"] == ["644", "640"], f"{before}\nbecame\n{after}")
    pids = computer.run(f"sudo systemctl show --property MainPID --value {UNITS}").split()
    for pid in pids:
        running = computer.run(f"sudo readlink /proc/{pid}/exe").strip()
        expect(running == program, f"a service runs {running}")
    computer.run(f"grep -x 0::/bored.slice/bored-node.service /proc/{pids[0]}/cgroup")


def upgrade_package(computer: Host, old: str, new: str, share: Path) -> None:
    computer.run(f"sudo apt-get install --yes {old}")
    settle_in(computer, share)
    before = state(computer)
    # A node writes its ledger when it stops.
    computer.run("sudo systemctl restart bored-node")
    traffic = ledger(computer)
    computer.run(f"sudo apt-get install --yes {new}")
    expect(traffic is None or 0 < traffic <= (ledger(computer) or 0), "the ledger is lost")
    check_services(computer, before, "/usr/bin/bored")
    computer.run("! dpkg --search '/etc/bored/*' && ! ls /etc/systemd/system/bored-*.d")
    # From this version on, the services run until the next one is configured.
    computer.run(f"sudo dpkg --unpack {new}")
    expect(state(computer) == before, "unpacking changed the services")
    computer.run("sudo dpkg --configure bored")
    check_services(computer, before, "/usr/bin/bored")
    computer.run("sudo dpkg --purge bored && ! ls /etc/bored && ! ls /var/lib/bored")


def keep_the_key(computer: Host, old: str, new: str) -> None:
    """The server never starts without its key: not in a half-done upgrade, nor as a credential."""
    computer.run(f"""set -e
        sudo dpkg --install {old}
        echo BORED_KEY=a-secret-of-some-length | sudo tee -a /etc/bored/serve.env
        cp /usr/share/doc/bored/examples/key.conf .
        sudo dpkg --unpack {new}
        sudo systemctl restart bored-serve""")
    wait_for_server(computer)
    folder = "/etc/systemd/system/bored-serve.service.d"
    computer.run(f"""set -e
        echo another-secret-of-some-length | sudo tee /etc/bored/key
        sudo cp key.conf {folder}
        sudo dpkg --configure bored
        diff <(grep -v '#' {folder}/key.conf) <(grep -v '#' /usr/share/doc/bored/examples/key.conf)
        test -z "$(grep % {folder}/key.conf)"
        sudo sed -i /^BORED_KEY=/d /etc/bored/serve.env
        sudo systemctl restart bored-serve""")
    wait_for_server(computer)
    computer.run(f"{CURL}/models --oauth2-bearer another-secret-of-some-length")


def use_the_installer(computer: Host, release: Path, new: str, share: Path) -> None:
    install = f"sudo sh {release}/install.sh"
    computer.run(f"{install} --services && getent group bored | grep owner")
    settle_in(computer, share)
    before = state(computer)
    computer.run(install)
    check_services(computer, before, "/usr/local/bin/bored")
    computer.run(f"{install} --uninstall && ! sudo systemctl is-active {UNITS}")
    # The package and the installer take over each other's data.
    computer.run(f"sudo dpkg --install {new} && ! {install} --services")
    check_services(computer, before, "/usr/bin/bored")
    computer.run(f"sudo dpkg --remove bored && {install} --services && sudo dpkg --purge bored")
    check_services(computer, before, "/usr/local/bin/bored")
    computer.run(f"{install} --uninstall && sudo dpkg --install {new}")
    check_services(computer, before, "/usr/bin/bored")


def add_services_later(computer: Host, release: Path, share: Path) -> None:
    """A user's own installation came first. The computer says what that leaves undone."""
    computer.run(f"sh {release}/install.sh && .local/bin/bored fleet new home")
    for command, advice in (
        (f"sudo sh {release}/install.sh --services", "may hide this copy"),
        ("bored status", "services are not"),
        ("sudo bored service set --jobs any", "sandbox is not installed"),
        ("bored invite && bored status", "sandbox is not installed"),
        (f"bored model import {share}/boredling.gguf --name a --spread", "needs another computer"),
    ):
        output = " ".join(computer.attempt(f"exec 2>&1; {command}").stdout.split())
        expect(advice in output, f"$ {command}\n{output}")


def test(lab: Lab) -> None:
    bored, share = sys.argv[1], lab.directory / "share"
    release = share / "release"
    release.mkdir(parents=True)
    shutil.copy(ROOT / "Sources/C/CModel/model/boredling.gguf", share)
    shared = [share, *swift_runtime(Path(bored))]
    new = package(ROOT, bored, share)
    for commit, program in earlier_releases().items():
        sources = lab.directory / commit
        sources.mkdir()
        export = 'git -C "$0" archive "$1" Makefile Packaging | tar -x -C "$2"'
        output_of("sh", "-c", export, ROOT, commit, sources)
        old = package(sources, program, share)
        upgrade_package(Host(lab, f"upgrade-{commit}", "", shared), old, new, share)
        keep_the_key(Host(lab, f"key-{commit}", "", shared), old, new)
        print(f"The package of {commit} upgrades with no input, and keeps its settings and data")

    scripts, key = ROOT / "Packaging/release", lab.directory / "key"
    architecture = output_of("dpkg", "--print-architecture").strip()
    output_of(scripts / "archive.sh", bored, architecture, "any", release)
    output_of("minisign", "-G", "-W", "-s", key, "-p", lab.directory / "key.pub")
    output_of(scripts / "sign.sh", release, key)
    use_the_installer(Host(lab, "installer", "", shared), release, new, share)
    add_services_later(Host(lab, "later", "", shared), release, share)
    print("install.sh installs, upgrades and removes the services")


if __name__ == "__main__":
    with isolated(*TOOLS, prepare=prepare, in_memory=True), Lab(Path(sys.argv[1])) as lab:
        test(lab)
