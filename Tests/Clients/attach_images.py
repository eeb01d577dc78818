"""Attaches images in the web UI, against a mock server, and prints the results.

    attach_images.py PAGE [PICTURES]
"""

import base64
import json
import os
import random
import sys
import tempfile
import threading
from typing import ClassVar

from chromium import Browser, Tab
from page_server import JSON, Handler, Server
from use_page import IS_QUIET, LOOKS, ask, back_to, begin, count, each_of, say, texts

with open(os.path.join(os.path.dirname(__file__), "../Vectors/images.json")) as vectors:
    FILES = {each["name"]: base64.b64decode(each["file"]) for each in json.load(vectors)["decoded"]}
PHOTO = FILES["JPEG, orientation 6"]
DRAWING = FILES["PNG, interlaced"]
STICKER = FILES["WebP, lossy"]
# The latest notification. It is recorded, because the page removes it after a few seconds.
NOTE = "window.note"
RECORD_NOTES = """window.note = "";
new MutationObserver(changes => {
    for (const node of changes.flatMap(change => [...change.addedNodes]))
        if (node.className === "note") window.note = node.firstChild.textContent;
}).observe(document, { childList: true, subtree: true });"""
STORED = """new Promise(resolve => { indexedDB.open("images").onsuccess = ({ target }) => {
    const request = target.result.transaction("originals").objectStore("originals").count();
    request.onsuccess = () => { target.result.close(); resolve(request.result); };
}; })"""

# Saves short messages for as long as an image that exceeds the quota is being written.
OVERLAP = """Promise.all([import("/page/originals.js"), import("/page/store.js")])
.then(async ([originals, store]) => {
    const url = Array.from({ length: 250_000 }, Math.random).join("");
    let isWritten = false;
    originals.save([{ id: "large", chat: "other", time: 0, url }]).then(() => isWritten = true);
    while (!isWritten) await store.saveMessage({ id: "short", chat: "other" });
})"""


class Seeing(Handler):
    """Lists a model that accepts images, and reports progress while `may_answer` is clear."""

    may_answer: ClassVar[threading.Event] = threading.Event()

    def reply(self, value: bytes | JSON, status: int = 200, kind: str = "application/json") -> None:
        for model in value.get("data", []) if isinstance(value, dict) else []:
            model["accepts_images"] = model["id"] == "qwen3-4b"
        super().reply(value, status, kind)

    def stream(self, request: JSON) -> None:
        self.wfile.write(b': encoding {"tilesDone":3,"tiles":13,"share":0.25}\n\n')
        self.may_answer.wait()
        super().stream(request | {"messages": [{"content": "Hello"}]})


def url(kind: str, content: bytes) -> str:
    return f"data:image/{kind};base64,{base64.b64encode(content).decode()}"


def sent(index: int = 0) -> list[str]:
    """The data URLs and texts of a message in the last request."""
    parts = json.loads(Handler.bodies[-1])["messages"][index]["content"]
    return [part.get("text") or part["image_url"]["url"] for part in parts]


def file(folder: str, name: str, content: bytes) -> str:
    path = os.path.join(folder, name)
    with open(path, "wb") as writer:
        writer.write(content)
    return path


def choose_model(tab: Tab, name: str) -> None:
    tab.value(f"import('/page/composer.js').then(composer => composer.choose('{name}'))")


def refusal(tab: Tab, path: str) -> str:
    tab.value(f"{NOTE} = ''")
    tab.choose_files("#file", [path])
    tab.wait(NOTE)
    return str(tab.value(NOTE))


def attaching(tab: Tab, folder: str, pictures: str | None) -> None:
    say("HEIC", refusal(tab, file(folder, "a.jpg", b"\0\0\0\x18ftypheic\0\0\0\0mif1heic")))
    say("damaged", refusal(tab, file(folder, "b.png", DRAWING[:12])))
    choose_model(tab, "boredling")
    say("text model", refusal(tab, file(folder, "c.png", DRAWING)))
    say("its buttons", tab.value(count("#add-image[hidden], #add-photo[hidden]")))
    choose_model(tab, "qwen3-4b")
    tab.choose_files("#photo-file", [file(folder, "photo.png", PHOTO)])
    tab.wait(f"{count('#images img')} === 1")
    tab.drop([file(folder, "extra.png", DRAWING), file(folder, "drawing", DRAWING)])
    tab.wait(f"{count('#images img')} === 3")
    back_to(tab, '[aria-label="Remove extra.png"]')
    tab.press("Enter")
    choose_model(tab, "boredling")
    say("after switching", tab.value(texts("#images-problem")))
    tab.picture(pictures, "images-attached")
    choose_model(tab, "qwen3-4b")
    tab.type("What are these?")
    # The message is sent while the pasted file is still being read.
    tab.value(f"""{{
        const clipboardData = new DataTransfer(), field = document.getElementById("prompt");
        clipboardData.items.add(new File([new Uint8Array({list(STICKER)})], "pasted.webp"));
        field.dispatchEvent(new ClipboardEvent("paste", {{ clipboardData }}));
        field.form.requestSubmit();
    }}""")
    tab.wait(f"{texts('.answer .status')}.includes('%')")
    say("progress", tab.value(texts(".answer .status")))
    Seeing.may_answer.set()
    tab.wait(IS_QUIET)
    say("shown", tab.value(each_of(".question img", "each.alt + ' ' + each.naturalWidth")))
    originals = [url("jpeg", PHOTO), url("png", DRAWING), url("webp", STICKER)]
    say("sent unchanged", sent() == [*originals, "What are these?"])


def keeping(browser: Browser, tab: Tab) -> None:
    first = sent()
    tab.wait(f"{STORED}.then(count => count === 3)")
    tab.value("document.getElementById('export').click()")
    browser.downloaded(".json")
    tab.wait(count("#list .chat"))
    tab.press("Control", "k")
    tab.press("ArrowDown")
    tab.press("Delete")
    tab.wait(f"{NOTE}.startsWith('Deleted')")
    say("stored after deleting", tab.value(STORED))
    name = next(each for each in os.listdir(browser.downloads) if each.endswith(".json"))
    tab.choose_files("#import-file", [os.path.join(browser.downloads, name)])
    tab.wait(f"{STORED}.then(count => count === 3)")
    reopen(tab)
    ask(tab, "And again?")
    say("sent after importing", sent() == first)
    tab.value("document.querySelector('.question [aria-label=Edit]').click()")
    back_to(tab, '[aria-label="Remove pasted.webp"]')
    tab.press("Enter")
    tab.press("Enter")
    tab.wait(f"{count('.answer')} === 1 && {IS_QUIET}")
    say("removed by editing", sent() == first[:2] + first[3:])


def reopen(tab: Tab) -> None:
    """Loads the page anew, and opens the latest chat."""
    address = tab.value("location.origin")
    tab.go("about:blank")
    begin(tab, address)
    tab.wait(count("#list .chat"))
    tab.value("document.querySelector('#list .chat').click()")
    tab.wait(f"{count('.question')} && document.activeElement.id === 'prompt'")


def full(tab: Tab, origin: str, folder: str) -> None:
    """Storage has room for only one of two photos, and then not for a long message beside it."""
    tab.call("Storage.overrideQuotaForOrigin", origin=origin, quotaSize=2_000_000)
    begin(tab, origin + "/")
    noise = random.Random(1).randbytes
    photos = [PHOTO + noise(size) for size in (1_000_000, 3_000_000)]
    tab.choose_files("#image-file", [file(folder, f"{len(each)}.jpg", each) for each in photos])
    tab.wait(f"{count('#images img')} === 2")
    ask(tab, "Two photos")
    tab.wait(NOTE)
    say("full", tab.value(NOTE))
    say("sent all the same", sent()[:2] == [url("jpeg", each) for each in photos])
    reopen(tab)
    ask(tab, "Do you remember?")
    say("originals left", [each == url("jpeg", photo) for each, photo in zip(sent(), photos)])
    say("told", tab.value(texts(".answer.last .badge")))
    tab.value(OVERLAP)
    say("stored after overlapping writes", tab.value(STORED))
    tab.value(f"{NOTE} = ''")
    text = base64.b64encode(noise(750_000)).decode()
    tab.choose_files("#file", [file(folder, "long.txt", text.encode())])
    tab.wait(count("#files .chip"))
    ask(tab, "And this?")
    tab.wait(NOTE)
    say("evicted", tab.value(NOTE))
    saved = "import('/page/store.js').then(store => store.messages(location.hash.slice(1)))"
    tab.wait(f"{saved}.then(messages => messages.some(each => each.files?.length))")


def main() -> None:
    Handler.folder = sys.argv[1]
    pictures = sys.argv[2] if len(sys.argv) > 2 else None
    server = Server()
    server.RequestHandlerClass = Seeing
    browser = Browser()
    try:
        with tempfile.TemporaryDirectory() as folder:
            tab = browser.tab()
            tab.call("Page.addScriptToEvaluateOnNewDocument", source=RECORD_NOTES)
            tab.show(*LOOKS["light"])
            begin(tab, server.address)
            attaching(tab, folder, pictures)
            keeping(browser, tab)
            for look in ("light", "phone"):
                tab.show(*LOOKS[look])
                offered = "each.checkVisibility()"
                say(f"{look} buttons", tab.value(each_of("#add-image, #add-photo", offered)))
                tab.picture(pictures, f"images-{look}")
            tab.show(*LOOKS["light"])
            full(tab, server.address.rstrip("/").replace("127.0.0.1", "localhost"), folder)
        say("complaints", browser.complaints)
    finally:
        browser.close()


if __name__ == "__main__":
    main()
