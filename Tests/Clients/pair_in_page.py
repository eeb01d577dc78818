"""Pairs two new computers in Chromium, and then shares the web UI with a phone by its QR code.

    pair_in_page.py BORED [PICTURES]

Each computer is a network namespace with a real node and server, and a browser of its own.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

from chromium import Browser
from fetch_in_page import click, element, fill
from manage_models import OVERFLOW
from real_server import eventually, ip, isolate

PICTURES = os.path.abspath(sys.argv[2]) if len(sys.argv) > 2 else None


class Computer:
    """A computer on the bridge `lan`, whose owner has opened the Computers page."""

    def __init__(self, program, name, number):
        self.program, self.name = program, name
        holder = subprocess.Popen(["unshare", "--net", "sleep", "3600"])
        network = f"/proc/{holder.pid}/ns/net"
        eventually(lambda: os.readlink(network) != os.readlink("/proc/self/ns/net"), "a namespace")
        self.inside = ["nsenter", f"--net={network}"]
        ip(f"link add {name} type veth peer name eth0 netns {holder.pid}")
        ip(f"link set {name} master lan up")
        # Chromium drops its requests when an interface changes, as it does when IPv6 sets itself up.
        for step in ["set lo up", "set eth0 addrgenmode none", "set eth0 up"]:
            ip(f"link {step}", self.inside)
        ip(f"address add 192.168.50.{number}/24 dev eth0", self.inside)
        state = [*self.inside, "ip", "link", "show", "eth0"]
        eventually(lambda: b"state UP" in subprocess.check_output(state), "a carrier")
        os.mkdir(name)
        self.variables = os.environ | {"HOME": os.path.abspath(name), "BORED_THREADS": "1"}
        self.start("node", "--name", name, "--run", "always", "--no-port-mapping")
        self.start("serve")
        self.browser = Browser(self.inside)
        self.tab = self.browser.tab()
        self.tab.show(1280, 800, "light")
        self.tab.go(self.run("page", "--no-browser").split()[-1])
        self.tab.wait(f"!!{element('#models[data-owner=true]')}")
        click(self.tab, "#show-computers")

    def start(self, *words):
        log = Path(f"{self.name}-{words[0]}.log")
        with log.open("w") as file:
            subprocess.Popen(
                [*self.inside, self.program, *words],
                env=self.variables, stdin=subprocess.DEVNULL, stdout=file, stderr=file,
            )  # fmt: skip
        eventually(lambda: "listening" in log.read_text(), f"{words[0]} starts")

    def run(self, *words):
        command = [*self.inside, self.program, *words]
        return subprocess.check_output(command, env=self.variables, text=True, timeout=120)

    def text(self, selector):
        """The text of an element, once it is visible."""
        self.tab.wait(f"{element(selector)}?.checkVisibility()")
        return self.tab.value(element(selector) + ".innerText")

    def join(self, code):
        """Types a code, and returns whether it has worked, and the page's sentence."""
        self.tab.value(element("#join-code") + ".value = ''")
        fill(self.tab, "#join-code", code)
        self.tab.press("Enter")
        sentence = self.text("#join-result:is(.good, .notice)")
        return self.tab.value(element("#join-result") + ".matches('.good')"), sentence

    def lists(self, name):
        self.tab.wait(f"{element('#members')}.innerText.includes('{name}')")

    def look(self, name):
        for width in [390, 1280]:
            self.tab.show(width, 900, "light")
            self.tab.wait(f"{element('#chats')}.hidden === {width} < 500")
            assert self.tab.value(OVERFLOW) == "0", name
            self.tab.picture(PICTURES, f"{name}-{width}")


def pair(desk, laptop, late):
    click(desk.tab, "#add-computer")
    code = desk.text(".short-code, #steps .notice")
    assert re.fullmatch(r"[\d-]{1,30}", code), code
    assert f"bored join {code}" in desk.text("#steps") and "expires in" in desk.text("#steps")
    # The first invitation restarts the server, and the code stays.
    eventually(lambda: Path("desk-serve.log").read_text().count("127.0.0.1") > 1, "a restart")
    desk.lists("invite-1")
    assert desk.text(".short-code") == code
    desk.look("code")
    seen = code
    click(desk.tab, "#steps .pill")
    desk.lists("invite-2")
    code = desk.text(".short-code, #steps .notice")
    has_worked, sentence = laptop.join(seen)
    assert not has_worked and "was revoked" in sentence, sentence
    for wrong in ["12", code[:-1] + str((int(code[-1]) + 1) % 10)]:
        has_worked, sentence = laptop.join(wrong)
        assert not has_worked and "code" in sentence, sentence
    laptop.look("mistyped")
    result = laptop.join(code)
    assert result == (True, "This computer is now in a fleet with desk."), result
    assert desk.text("#arrival.good") == "laptop joined your fleet."
    laptop.lists("desk")
    assert laptop.text("#join-result") == result[1]
    laptop.look("joined")
    has_worked, sentence = late.join(code)
    assert not has_worked and "code" in sentence, sentence
    late.look("used")
    desk.tab.wait(f"!{element('#members')}.innerText.includes('invite-')")
    click(desk.tab, "#invitation-close")


def share(desk, phone):
    click(desk.tab, "#phone [data-key=share]")
    link = desk.text("#phone code")
    desk.look("phone")
    for width, scheme in [(390, "dark"), (1280, "light")]:
        desk.tab.show(width, 900, scheme)
        desk.tab.wait(f"{element('#chats')}.hidden === {width} < 500")
        desk.tab.value(element(".qr-code") + ".scrollIntoView({ block: 'center' })")
        desk.tab.picture(".", "screen")
        scanned = subprocess.check_output(["zbarimg", "--nodbus", "--quiet", "--raw", "screen.png"], text=True)
        assert scanned.strip() == link, scanned
    phone.tab.go(link)
    click(phone.tab, "#show-computers")
    phone.lists("laptop")
    assert phone.tab.value("[...document.querySelectorAll('#phone, #join-form')].every(each => each.hidden)")
    click(desk.tab, "#phone [data-key=unshare]")
    desk.tab.wait(f"!{element('#phone :is(.qr-code, [data-key=unshare])')}")
    phone.tab.wait(f"!!{element('#state.bad')}")


def main():
    program = isolate()
    for step in ["link add lan type bridge mcast_snooping 0", "link set lan up"]:
        ip(step)
    computers = [Computer(program, name, 2 + n) for n, name in enumerate(["desk", "laptop", "late"])]
    try:
        pair(*computers)
        share(computers[0], computers[2])
        for computer in computers:
            assert not computer.browser.complaints, computer.browser.complaints
    except (AssertionError, RuntimeError):
        for computer in computers:
            print(computer.name, "shows:", computer.tab.value("document.body.innerText"))
        for log in sorted(Path().glob("*.log")):
            print(log, log.read_text()[-2000:])
        raise
    finally:
        for computer in computers:
            computer.browser.close()


if __name__ == "__main__":
    main()
