"""Drives the web UI in headless Chromium, as a user would, and prints the results.

    use_page.py PAGE [PICTURES]

PAGE is the directory with the web UI's files, and PICTURES is a directory for screenshots. A host
name other than localhost simulates a remote server, where the page is not a secure context.
"""

import json
import os
import re
import sys
import tempfile
import time
from collections.abc import Callable

from chromium import Browser, Tab
from page_server import MARKS, RAIN, Handler, Server

LOOKS = {"light": (1280, 800, "light"), "dark": (1280, 800, "dark"), "phone": (360, 740, "light")}
IS_QUIET = "!document.querySelector('.busy')"


def say(subject: str, value: object) -> None:
    print(f"{subject}: {value}", flush=True)


def each_of(selector: str, value: str) -> str:
    """JavaScript that evaluates `value` for each matching node."""
    return f"[...document.querySelectorAll('{selector}')].map(each => {value}).join(' | ')"


def texts(selector: str) -> str:
    return (
        f"[...document.querySelectorAll('{selector}')].filter(each => each.checkVisibility())"
        ".map(each => each.textContent.trim()).join(' | ')"
    )


def count(selector: str) -> str:
    return f"document.querySelectorAll('{selector}').length"


def tab_to(tab: Tab, selector: str, *held: str) -> None:
    """Presses Tab until `selector` has the focus, as a keyboard user would."""
    for _ in range(120):
        if tab.value(f"document.activeElement.matches('{selector}')"):
            return
        tab.press(*held, "Tab")
    raise RuntimeError(f"Tab never leads to {selector}")


def back_to(tab: Tab, selector: str) -> None:
    tab_to(tab, selector, "Shift")


def send(tab: Tab) -> None:
    """Sends the message. On a phone, plain Enter inserts a newline."""
    is_phone = tab.value("matchMedia('(hover: none) and (pointer: coarse)').matches")
    tab.press(*(["Control"] if is_phone else []), "Enter")


def ask(tab: Tab, question: str) -> None:
    """Sends a message and waits for the whole response."""
    number = tab.value(count(".answer"))
    tab.type(question)
    send(tab)
    tab.wait(f"{count('.answer')} === {number + 1} && {IS_QUIET}")


def begin(tab: Tab, address: str) -> None:
    tab.go(address)
    tab.wait("!!document.querySelector('.state.good')")
    tab.value("document.getElementById('prompt').focus()")


# Scenarios


def ten_turns(tab: Tab, look: str, pictures: str | None) -> None:
    """An edit, a second version, a reload mid-response and a search, all by keyboard."""
    tab.press("Control", "Shift", "o")
    for number in range(8):
        ask(tab, f"{look} question {number}" if number else "How does rain begin?")
    tab.press("ArrowUp")
    tab.wait("!!document.querySelector('.editor')")
    tab.type(" mended")
    send(tab)
    tab.wait(f"!document.querySelector('.editor') && {IS_QUIET}")
    say(
        f"{look}, edited",
        tab.value(texts(".question.last .text, .question:nth-last-child(2) .text")),
    )
    say(f"{look}, versions", tab.value(texts(".versions")))
    back_to(tab, '.answer.last [aria-label="Regenerate"]')
    tab.press("Enter")
    tab.wait(f"{IS_QUIET} && {texts('.answer.last .versions')} === '2 / 2'")
    back_to(tab, '.answer.last [aria-label="Previous version"]')
    tab.press("Enter")
    say(f"{look}, first version", tab.value(texts(".answer.last .versions")))
    tab_to(tab, "#prompt")
    ask(tab, f"{look} question 8")
    Handler.pause = 0.02
    tab.type(f"count to 80 in {look}")
    send(tab)
    tab.wait("document.querySelector('.answer.last .text').textContent.includes('12 13')")
    # The page saves every half second.
    time.sleep(0.7)
    tab.call("Page.reload")
    tab.wait("!!document.querySelector('.answer.last .badge')")
    kept = tab.value(texts(".answer.last .text"))
    say(f"{look}, kept by the reload", kept.startswith("1 2 3 4 5") and not kept.endswith("80"))
    say(f"{look}, offered", tab.value(texts(".answer.last .badge")))
    Handler.pause = 0.001
    back_to(tab, ".answer.last .badge button")
    tab.press("Enter")
    tab.wait(
        f"{IS_QUIET} && document.querySelector('.answer.last .text').textContent.endsWith('79 80')"
    )
    say(f"{look}, turns", tab.value(count(".question")))
    tab.picture(pictures, f"ten-turns-{look}")
    tab.press("Control", "k")
    tab.type(f"{look} question 3")
    tab.wait(f"{texts('#list mark')} === '{look} question 3'")
    tab.picture(pictures, f"search-{look}")
    tab.press("ArrowDown")
    tab.press("Enter")
    tab.wait("document.activeElement.matches('.turn')")
    say(f"{look}, found", tab.value("document.activeElement.querySelector('.text').textContent"))
    say(f"{look}, width", tab.value("document.documentElement.scrollWidth"))
    tab_to(tab, "#prompt")


def key_and_marks(tab: Tab, address: str, pictures: str | None) -> None:
    Handler.key = "secret"
    tab.go(address)
    tab.wait("!!document.querySelector('.key input') && document.activeElement.type === 'password'")
    tab.type("secret")
    tab.press("Enter")
    tab.wait(f"{count('#map .verdict')} === 3")
    Handler.key = None
    tab.picture(pictures, "home")
    say("mesh", tab.value(each_of("#map .verdict", "each.textContent")))
    ask(tab, "How does rain begin? think")
    tab.wait("!!document.querySelector('.hljs-keyword') && !!document.querySelector('math')")
    shape = (
        "[...document.querySelector('.answer .text').children].map(each => each.tagName).join(' ')"
    )
    say("blocks", tab.value(shape))
    say("nested list", tab.value(texts(".answer li li")))
    say("table", tab.value(texts(".answer th, .answer tr:last-child td")))
    say("colours", tab.value(texts(".hljs-keyword")))
    say("thoughts", tab.value("document.querySelector('.thoughts p').textContent"))
    say("badge", tab.value(texts(".answer .badge")))
    ask(tab, "Show all marks")
    last = ".answer.last .text "
    say("tags in the answer", tab.value(texts(last + ":is(b, script, img)")) or "none")
    say(
        "tasks",
        tab.value("[...document.querySelectorAll('.task')].map(each => each.ariaLabel).join(' ')"),
    )
    say("links", tab.value(each_of(last + "a", "each.href + ' ' + each.rel")))
    directions = each_of(last + "p", "each.textContent[0] + getComputedStyle(each).direction")
    say("hebrew", " ".join(re.findall("ש(...)", tab.value(directions))))
    tab.wait(f"!!document.querySelector('{last}div.formula mfrac')")
    say(
        "code in a list",
        json.dumps(tab.value(f"document.querySelector('{last}li pre').textContent")),
    )
    tab.value("document.getElementById('log').scrollTop = 0")
    tab.picture(pictures, "markdown")
    back_to(tab, '.answer.last [aria-label="Reproduce"]')
    tab.press("Enter")
    tab.wait(f"{IS_QUIET} && !!document.querySelector('.answer.last .badge')")
    say("asked again", tab.value(texts(".answer.last .badge")))
    seeds = [re.findall(r'"seed":(\d+)', body) for body in Handler.bodies[-2:]]
    say("same seed", seeds[0] == seeds[1])


# Markdown whose prefixes parse differently from the whole text.
GROWING = [
    "a\n\n[x]: https://example.org\n\nsee [x]",
    "see [x]\n\nthen\n\n[x]: https://example.org 'T'\n",
    "- a\n\n  b\n- c\n\n\n- d\n\ntitle\n===\n\n***\n1) x\n2) y\n",
    "```\nopen fence\nstill",
    "\\[\n- a\n= b\n\\]\n\ntext $$x",
    "> q\nlazy\n\n    code\n    more\n\ntext",
    "1. a\n   - b\n     ```c\n     int x;\n     ```\n2. d",
    "\r\na\r\n\r\n- c\r\n",
    "$$\n\\frac{1}{0\n$$\nok",
    RAIN + MARKS,
]

# Compares incremental rendering with rendering the whole text at once.
GROW = """(async text => {
  const { Writing } = await import("/page/markdown.js"), whole = document.createElement("div");
  new Writing(whole).write(text, true);
  return [1, 7, 23].every(step => {
    const part = document.createElement("div"), writing = new Writing(part);
    for (let end = step; end < text.length; end += step) writing.write(text.slice(0, end), false);
    writing.write(text, true);
    return part.innerHTML === whole.innerHTML;
  });
})"""


def grows(tab: Tab) -> None:
    same = [tab.value(f"{GROW}({json.dumps(text)})") for text in GROWING]
    say("grows as if written at once", all(same) or same)


def copies(tab: Tab) -> None:
    """Copying must work without HTTPS, where the Clipboard API is unavailable."""
    say("secure", tab.value("isSecureContext"))
    for name, label in {"answer": "Copy response", "code": "Copy code"}.items():
        tab.value("document.getElementById('prompt').focus()")
        back_to(tab, f'[aria-label="{label}"]')
        tab.press("Enter")
        tab.value("document.getElementById('prompt').focus()")
        tab.paste()
        say(f"copied {name}", json.dumps(tab.value("document.getElementById('prompt').value")[:24]))
        tab.value("document.getElementById('prompt').value = ''")


def files(tab: Tab, pictures: str | None) -> None:
    with tempfile.TemporaryDirectory() as folder:

        def file(name: str, content: bytes) -> str:
            path = os.path.join(folder, name)
            with open(path, "wb") as writer:
                writer.write(content)
            return path

        tab.press("Control", "Shift", "o")
        wide = file("wide.txt", "Grüße".encode("utf-16"))
        tab.drop(
            [
                wide,
                file("old.txt", "Grüße aus Köln".encode("cp1252")),
                file("cat.zip", b"PK\3\4\0\0"),
            ]
        )
        tab.wait(f"{count('#files .chip')} === 2 && !!document.querySelector('.note')")
        say("files", tab.value(texts("#files .chip > span")))
        say("refused", tab.value(texts(".note > span")))
        ask(tab, "What do they say?")
        say("sent", json.loads(Handler.bodies[-1])["messages"][-1]["content"].replace("\n", "/"))
        Handler.context = 400
        tab.call("Page.reload")
        tab.wait("!!document.querySelector('.state.good')")
        tab.choose_files("#file", [file("long.txt", b"word " * 900)])
        tab.wait("!!document.querySelector('.chip.long')")
        say("long file", tab.value(texts(".chip.long .hush")))
        tab.picture(pictures, "long-file")
        back_to(tab, ".chip.long .plain")
        tab.press("Enter")
        tab.wait("!!document.querySelector('.chip:not(.long) .hush')")
        ask(tab, "And this?")
        say(
            "its beginning was read",
            len(json.loads(Handler.bodies[-1])["messages"][-1]["content"].split()) < 300,
        )


def too_long(tab: Tab, pictures: str | None) -> None:
    Handler.context = 100
    tab.press("Control", "Shift", "o")
    tab.call("Page.reload")
    tab.wait("!!document.querySelector('.state.good')")
    ask(tab, "word " * 300)
    say("too long", tab.value(texts(".notice p")))
    tab.picture(pictures, "too-long")
    back_to(tab, ".notice button:first-of-type")
    tab.press("Enter")
    tab.wait(
        f"{IS_QUIET} && {texts('.notice')} === '' && {texts('.question .versions')} === '2 / 2'"
    )
    tab_to(tab, "#prompt")
    ask(tab, "Hello? " + "again " * 40)
    say("chat too long", tab.value(texts(".notice p, .notice button")))
    back_to(tab, ".notice button:first-of-type")
    tab.press("Enter")
    tab.wait(f"{IS_QUIET} && !document.querySelector('#turns .notice')")
    say("memory", tab.value(texts(".memory")))
    say("left out", len(json.loads(Handler.bodies[-1])["messages"]))
    tab_to(tab, "#prompt")
    ask(tab, "And now?")
    say("goes on", tab.value(texts(".notice")) or "without a word")
    Handler.context = 40960


def waiting(tab: Tab, server: Server, pictures: str | None) -> Server:
    """Layers are missing for a while; then the server stops during a response."""
    tab.press("Control", "Shift", "o")
    ask(tab, "Hello")
    Handler.is_whole = False
    tab.wait("document.querySelector('.state').classList.contains('bad')")
    say("keeps its model", tab.value("document.querySelector('#model').selectedOptions[0].text"))
    tab.type("Is somebody there?")
    tab.press("Enter")
    tab.wait("document.querySelector('.answer.last .status')?.textContent.includes('layers')")
    say("waits", tab.value(texts(".answer .status")))
    tab.picture(pictures, "waiting")
    Handler.is_whole = True
    tab.wait(f"{IS_QUIET} && !!document.querySelector('.answer.last .tools')")
    say("then answers", tab.value(texts(".answer.last .text"))[:9])
    say("with the model", json.loads(Handler.bodies[-1])["model"])
    Handler.pause = 0.01
    tab.type("count to 100")
    tab.press("Enter")
    tab.wait("document.querySelector('.answer.last .text').textContent.includes('12 13')")
    Handler.is_stalled = True
    tab.wait("!!document.querySelector('.answer.last .status').textContent")
    say("stalls", tab.value(texts(".answer.last .status")))
    Handler.is_cut = True
    Handler.is_stalled = False
    server.stop()
    tab.wait("document.querySelector('.state').textContent === 'No connection'")
    tab.wait("!document.querySelector('.answer.last .status').textContent.startsWith('Resuming')")
    say("without a server", tab.value(texts(".answer.last .status")))
    Handler.is_cut = False
    server = Server(server.server_port)
    tab.wait(
        f"{IS_QUIET} && document.querySelector('.answer.last .text').textContent.endsWith('99 100')"
    )
    say("then goes on", tab.value(texts(".state")))
    say("facts", re.sub(r"[\d.]+", "N", tab.value(texts(".answer.last .facts"))))
    say("tooltip", re.sub(r"[\d.]+", "N", tab.value(each_of(".answer.last .facts", "each.title"))))
    Handler.pause = 0.001
    return server


def two_tabs(browser: Browser, tab: Tab) -> None:
    tab.press("Control", "Shift", "o")
    ask(tab, "shared beginning")
    other = browser.tab()
    begin(other, tab.value("location.href"))
    for each, name in [(tab, "one"), (other, "two")]:
        each.type(f"question of tab {name}")
        each.press("Enter")
    for each in (tab, other):
        each.wait(f"{IS_QUIET} && {texts('.question .versions')}.includes('/ 2')")
    say(
        "two tabs",
        " and ".join(
            each.value(texts(".question:nth-last-child(2) .text")) for each in (tab, other)
        ),
    )
    other.call("Page.close")


# Moves the focus to the search field the next time that a chat's messages are being read.
SEARCH_WHILE_LOADING = """IDBIndex.prototype.getAll = (original => function (...words) {
  IDBIndex.prototype.getAll = original;
  document.getElementById("search").focus();
  return original.apply(this, words);
})(IDBIndex.prototype.getAll), true"""

# Reports a change by another tab, and confirms the name being typed while that change is read.
RENAME_WHILE_MERGING = """IDBIndex.prototype.getAll = (original => function (...words) {
  IDBIndex.prototype.getAll = original;
  document.activeElement.dispatchEvent(new KeyboardEvent("keydown", { key: "Enter" }));
  return original.apply(this, words);
})(IDBIndex.prototype.getAll), new BroadcastChannel("chats").postMessage(location.hash.slice(1))"""


def chats_as_files(browser: Browser, tab: Tab) -> None:
    tab.press("Control", "k")
    tab.press("ArrowDown")
    number = tab.value(count("#list li"))
    tab.press("F2")
    tab.type("A first name")
    tab.press("Enter")
    tab.wait("document.activeElement.textContent === 'A first name'")
    tab.press("F2")
    tab.type("A name of my own")
    tab.value(RENAME_WHILE_MERGING)
    tab.wait(f"{texts('#list li:first-child .name')}.startsWith('A name of my own')")
    say("renamed", tab.value("document.title"))
    tab_to(tab, '[aria-label="Save as Markdown"]')
    tab.press("Enter")
    say("as Markdown", browser.downloaded(".md").split("\n")[:3])
    tab_to(tab, "#export")
    tab.press("Enter")
    whole = json.loads(browser.downloaded(".json"))
    say("all chats", len(whole["chats"]) == number)
    tab.press("Control", "k")
    tab.press("ArrowDown")
    tab.press("Delete")
    tab.wait(f"{count('#list li')} === {number - 1}")
    say("deleted", tab.value(texts(".note > span")))
    tab_to(tab, ".note .plain")
    tab.value(SEARCH_WHILE_LOADING)
    tab.press("Enter")
    tab.wait(f"{count('#list li')} === {number} && document.title.startsWith('A name of my own')")
    say("focus after undoing", tab.value("document.activeElement.id"))
    tab.press("Control", "k")
    for left in reversed(range(number)):
        tab.press("ArrowDown")
        tab.press("Delete")
        tab.wait(f"{count('#list li')} === {left}")
        tab.press("Control", "k")
    name = next(each for each in os.listdir(browser.downloads) if each.endswith(".json"))
    tab.choose_files("#import-file", [os.path.join(browser.downloads, name)])
    tab.wait(f"{count('#list li')} === {number}")
    say("read again", tab.value(texts("#list li:first-child .name")))


def refused(browser: Browser, server: Server) -> None:
    """Browser storage is blocked, and then full."""
    tab = browser.tab()
    deny = "{ get() { throw new DOMException('denied', 'SecurityError'); } }"
    names = "['localStorage', 'sessionStorage', 'indexedDB']"
    script = f"for (const name of {names}) Object.defineProperty(window, name, {deny});"
    rule = tab.call("Page.addScriptToEvaluateOnNewDocument", source=script)["identifier"]
    begin(tab, server.address)
    say("keeps nothing", tab.value(texts(".note > span")))
    ask(tab, "Hello?")
    say("answers all the same", tab.value(texts(".answer .text"))[:16])
    tab.call("Page.removeScriptToEvaluateOnNewDocument", identifier=rule)
    # Use a new origin, because the browser caches the quota of recently used ones.
    origin = server.address.rstrip("/").replace("127.0.0.1", "localhost")
    tab.call("Storage.overrideQuotaForOrigin", origin=origin, quotaSize=100_000)
    begin(tab, origin + "/")
    ask(tab, "words " * 400_000)
    # The chat is saved shortly after its response is shown.
    tab.wait(texts(".note > span"))
    say("full", tab.value(texts(".note > span")))
    tab.call("Storage.overrideQuotaForOrigin", origin=origin)
    tab.call("Page.close")


def long_answer(tab: Tab) -> None:
    """Streams 5,000 words while the user has scrolled up."""
    tab.press("Control", "Shift", "o")
    Handler.pause = 0.0005
    tab.type("count to 5000")
    tab.press("Enter")
    tab.wait("document.getElementById('log').scrollHeight > 2000")
    tab.value("document.getElementById('log').scrollTop = 100")
    tab.wait("!document.getElementById('down').hidden")
    tab.wait(IS_QUIET)
    say("stays where one reads", tab.value("document.getElementById('log').scrollTop"))
    tab_to(tab, "#down", "Shift")
    tab.press("Enter")
    say("to the end", tab.value("document.getElementById('down').hidden"))


def use(browser: Browser, server: Server, pictures: str | None) -> None:
    tab = browser.tab()
    tab.show(*LOOKS["light"])
    key_and_marks(tab, server.address.replace("127.0.0.1", "another.test"), pictures)
    grows(tab)
    copies(tab)
    steps: list[Callable[[], object]] = [
        lambda: files(tab, pictures),
        lambda: too_long(tab, pictures),
        lambda: two_tabs(browser, tab),
        lambda: chats_as_files(browser, tab),
        lambda: refused(browser, server),
        lambda: long_answer(tab),
    ]
    begin(tab, server.address)
    for step in steps:
        step()
    for look, view in LOOKS.items():
        tab.show(*view)
        begin(tab, server.address)
        ten_turns(tab, look, pictures)
    tab.show(*LOOKS["light"])
    begin(tab, server.address)
    waiting(tab, server, pictures)
    tab.show(*LOOKS["phone"])
    back_to(tab, "#state")
    tab.press("Enter")
    tab.picture(pictures, "phone-mesh")


def main() -> None:
    Handler.folder = sys.argv[1]
    browser = Browser()
    try:
        use(browser, Server(), (sys.argv + [None])[2])
        say(
            "paths",
            " ".join(sorted(path for path in Handler.paths if not path.startswith("/page/"))),
        )
        say("complaints", browser.complaints)
    finally:
        browser.close()


if __name__ == "__main__":
    main()
