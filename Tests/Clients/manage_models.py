"""Manages models in the web UI, in headless Chromium against a mock, and prints the results.

    manage_models.py PAGE [PICTURES]

PAGE is the directory with the web UI's files, and PICTURES is a directory for screenshots.
"""

import json
import sys
import time
from typing import ClassVar

from chromium import Browser, Tab
from page_server import JSON, Handler, Server, mesh
from use_page import LOOKS, count, each_of, say, tab_to, texts

TOKEN = "0123abcd"
# The first refresh may only join a poll that is already under way.
REFRESH = "import('/page/mesh.js').then(mesh => mesh.refresh().then(mesh.refresh))"
OVERFLOW = each_of("#pages", "each.scrollWidth - each.clientWidth")


def home(laptop: str | None = "idle") -> JSON:
    """Two named computers that split a model, and a stranger. The laptop may be absent."""
    digest = "01" * 32
    nodes: list[JSON] = [
        {"id": "a" * 64, "name": "<b>desk</b>", "presence": "idle", "layers": [0, 17]},
        {"id": "b" * 64, "name": "laptop", "presence": laptop, "layers": [17, 32]},
        {"id": "c" * 64, "presence": "idle", "layers": [0, 4]},
    ]
    nodes = [node for node in nodes if node["presence"]]
    idle = [node for node in nodes if node["presence"] == "idle"]
    holders = [sum(layer in range(*node["layers"]) for node in idle) for layer in range(32)]
    for node in nodes:
        node["holdings"] = [{"model": digest, "layers": node["layers"]}]
    status = mesh(True) | {
        "nodes": nodes, "nodeCount": len(nodes), "idleCount": len(idle),
        "models": [{"name": "qwen3-4b", "digest": digest, "holders": holders}],
        "suggestedFor": {"memoryMebibytes": 9000, "computerCount": 2, "isLocal": False},
    }  # fmt: skip
    status["suggestions"][0] |= {"repository": "a/b", "source": "a/b:Q4_K_M"}
    return status


class Owned(Handler):
    """Adds the routes for managing models. The scenario sets an action's progress."""

    status: ClassVar[JSON] = home()
    token: ClassVar[str] = TOKEN
    action: ClassVar[JSON | None] = None
    is_slow: ClassVar[bool] = False
    posts: ClassVar[list[str]] = []

    def is_owner(self) -> bool:
        if self.headers.get("X-Owner-Token") != self.token:
            self.refuse(403, "Not the owner.", "invalid_owner_token")
        return self.headers.get("X-Owner-Token") == self.token

    def do_GET(self) -> None:
        if self.path == "/mesh":
            self.reply(self.status)
        elif self.path != "/mesh/action":
            super().do_GET()
        elif self.is_owner():
            self.reply({"action": self.action})

    def do_POST(self) -> None:
        if not self.path.startswith("/mesh/"):
            super().do_POST()
            return
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if not self.is_owner():
            return
        step = self.path.removeprefix("/mesh/")
        self.posts.append(f"{step} {body}")
        if '"source":"/' in body:
            self.refuse(400, "Enter a Hugging Face name.")
            return
        if step == "cancel":
            advance(state="canceled")
        else:
            number = str(len(self.posts))
            Owned.action = {"id": number, "state": "running", "step": step} | json.loads(body)
        action = self.action
        if self.is_slow and step != "cancel":
            # The user cancels this action at once. That must not overtake the slow response.
            time.sleep(0.5)
            self.posts.extend([] if self.action is action else ["overtaken"])
        self.reply({"action": action}, 202)


def advance(**fields: object) -> None:
    Owned.action = (Owned.action or {}) | fields


def activate(tab: Tab, selector: str) -> None:
    tab_to(tab, selector)
    tab.press("Enter")


def start(tab: Tab, selector: str) -> None:
    """Presses a button, and waits until the server has its action."""
    before = Owned.action
    activate(tab, selector)
    tab.until(lambda: Owned.action is not before, selector)


def card(tab: Tab, state: str) -> str:
    """The visible text of the action's card, once the action has the given state."""
    tab.wait(count(f"#action[data-state={state}]:not([hidden])"))
    return str(tab.value(texts("#action :is(h3, p, span, button)")))


def visitor(tab: Tab, address: str, pictures: str | None) -> None:
    tab.go(address)
    tab.wait(count("#show-models:not([hidden])"))
    activate(tab, "#show-models")
    say("fits", tab.value(texts("#fits")))
    say("visitor", tab.value(texts("#pages :is(code, .pill)")))
    say("names", tab.value(each_of(".holder > :first-child", "each.textContent")))
    tab.picture(pictures, "models-visitor")


def owner(tab: Tab, address: str, pictures: str | None) -> None:
    tab.go(f"{address}#owner={TOKEN}")
    tab.wait(count("#models[data-owner=true]"))
    say("address", tab.value("location.href") == address)
    activate(tab, "#show-models")
    say("owner", tab.value(texts("#pages :is(code, .pill)")))
    start(tab, "[data-key=fetch]")
    advance(bytes=10**9, totalBytes=25 * 10**8)
    tab.go("about:blank")
    tab.go(f"{address}#owner=wrong")
    tab.wait("document.getElementById('action-progress')?.value === 0.4")
    tab.wait(count("#show-models:not([hidden])"))
    activate(tab, "#show-models")
    say("after a reload", card(tab, "running"))
    say("buttons meanwhile", tab.value(count("#models .pill:enabled:not([hidden])")))
    for look in ["dark", "phone", "light"] if pictures else ["phone", "light"]:
        tab.show(*LOOKS[look])
        tab.value("new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")
        tab.value("document.getElementById('show-models').click()")
        say(f"overflow, {look}", tab.value(OVERFLOW))
        tab.picture(pictures, f"models-{look}")
    advance(step="load", model="boredling", layers=32, loadedLayers=8)
    tab.wait(count("#action[data-step=load]"))
    say("loading", card(tab, "running"))
    advance(state="done")
    say("done", card(tab, "done"))
    before = tab.value("document.getElementById('model').value")
    activate(tab, "#action-use")
    say("model", f"{before}, then " + tab.value("document.getElementById('model').value"))


def mishaps(tab: Tab, pictures: str | None) -> None:
    activate(tab, "#show-models")
    tab_to(tab, "#fetch-source")
    tab.type("/a/file")
    tab.press("Enter")
    say("refused", card(tab, "failed"))
    tab.value("document.getElementById('fetch-source').value = 'c/d'")
    tab_to(tab, "#fetch-name")
    tab.type("mine")
    start(tab, "#fetch")
    advance(state="failed", error="No <i>such</i> model.")
    say("failed", card(tab, "failed"))
    tab.picture(pictures, "models-failed")
    Owned.is_slow = True
    start(tab, "[data-key=fetch]")
    activate(tab, "#action-cancel")
    say("canceled", card(tab, "canceled"))
    say("posts", " ".join(Owned.posts))
    Owned.token = "new"
    tab.value(REFRESH)
    tab.wait(count("#models[data-owner=false]"))


def absences(tab: Tab, pictures: str | None) -> None:
    activate(tab, "#state")
    obstacle = "import('/page/mesh.js').then(mesh => mesh.obstacle('qwen3-4b'))"
    for name, presence in {"paused": "paused", "left": None, "back": "idle"}.items():
        Owned.status = home(presence)
        tab.value(REFRESH)
        say(name, f"[{tab.value(texts('.verdict.none'))}] {tab.value(obstacle)}")
    Owned.status = home("paused") | {"nodeCount": 1, "idleCount": 0, "ownModels": ["qwen3-4b"]}
    Owned.status["nodes"] = Owned.status["nodes"][1:2]
    Owned.status["models"][0]["holders"] = [0] * 32
    tab.value(REFRESH)
    say("single", tab.value(texts("#state, .verdict")))
    say("red", tab.value(count("#map .none, .state.bad")))
    tab.value("document.getElementById('mesh').scrollTop = 0")
    tab.picture(pictures, "single")


def breaks(tab: Tab) -> None:
    text = "a<br>b\n\n|x<BR/>y|\n|-|\n|**one<br>two**<br />`<br>`<hr>|"
    html = tab.value(
        "import('/page/markdown.js').then(({ Writing }) => {"
        "const node = document.createElement('div');"
        f"new Writing(node).write({json.dumps(text)}, true);"
        "return [...node.querySelectorAll('p, th, td')].map(each => each.innerHTML).join(' ') })"
    )
    say("breaks", html)


def main() -> None:
    Handler.folder = sys.argv[1]
    pictures = sys.argv[2] if len(sys.argv) > 2 else None
    server = Server()
    server.RequestHandlerClass = Owned
    browser = Browser()
    try:
        tab = browser.tab()
        tab.show(*LOOKS["light"])
        visitor(tab, server.address, pictures)
        owner(tab, server.address, pictures)
        mishaps(tab, pictures)
        absences(tab, pictures)
        breaks(tab)
        say("complaints", browser.complaints)
    finally:
        browser.close()


if __name__ == "__main__":
    main()
