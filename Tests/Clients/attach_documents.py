"""Attaches PDF files in the web UI of a running server, and checks what the model is sent.

    attach_documents.py URL [PICTURES]
"""

import base64
import json
import os
import sys
import tempfile

from attach_images import NOTE, RECORD_NOTES, file, refusal
from chromium import Browser, Tab
from use_page import LOOKS, count, texts

with open(os.path.join(os.path.dirname(__file__), "../Vectors/documents.json")) as vectors:
    FILES = {name: base64.b64decode(text) for name, text in json.load(vectors).items()}
PROSE = "The first column is read to its very end, and only then does the second one begin."
PAPER = f"""<p style="columns: 2; width: 20em">{PROSE}</p>
<table cellpadding=20><tr><td>Tea<td>3<tr><td>Milk<td>4</table>"""
RECORD_PROMPT = """{ const send = fetch; window.fetch = (path, options) => {
    if (path.endsWith("completions")) window.sent = JSON.parse(options.body).messages[0].content;
    return send(path, options);
}; }"""


def expect(part: str, text: str) -> None:
    assert part in " ".join(text.split()), f"{part!r} is not in {text!r}"


def refusing(tab: Tab, folder: str) -> None:
    for name, content, cause in [
        ("scan.pdf", FILES["scan"], "has no readable text, and may be a scan"),
        ("locked.pdf", FILES["locked"], "can't be read. The file is encrypted"),
        ("cut.pdf", FILES["letter"][:500], "can't be read. The file is damaged"),
        ("huge.pdf", FILES["letter"] + bytes(64 << 20), "is too large. The limit is 64 MB"),
    ]:
        expect(f"{name} {cause}", refusal(tab, file(folder, name, content)))
    tab.drop([os.path.join(folder, name) for name in ("scan.pdf", "locked.pdf")])
    tab.wait(f"/scan.pdf.*locked.pdf/.test({NOTE}) && !{count('#files .chip')}")


def attaching(tab: Tab, folder: str, paper: bytes, pictures: str | None) -> None:
    files = {
        "paper": paper, "asian.pdf": b"\r\n" + FILES["asian"],
        "restricted.pdf": FILES["restricted"], "mixed.pdf": FILES["mixed"],
        "flawed.pdf": FILES["letter"].replace(b"(Goodbye.) Tj", b"(Good)Tj ????"),
    }
    tab.drop([file(folder, name, content) for name, content in files.items()])
    tab.wait(f"{count('#files .gaps')} === 2")
    expect("restricted.pdftext only: 2 pages, 17 characters |", tab.value(texts("#files .chip")))
    for warning in "No readable text on page 3.", "The file has errors, so text may be missing.":
        expect(warning, tab.value(texts("#files .gaps")))
    for look in ("phone", "light"):
        tab.show(*LOOKS[look])
        tab.picture(pictures, f"documents-{look}")
    tab.press("Enter")
    tab.wait("window.sent")
    for text in [f"{PROSE} | Tea | 3 | | Milk | 4 |", "你好世界 [Page 2] こんにちは [Page 3] 안녕하세요",
                 "[Page 1] Dear Zoë, [Page 2] Goodbye. [Page 3] [No text]"]:
        expect(text, tab.value("window.sent"))


def main(address: str, pictures: str | None = None) -> None:
    browser = Browser()
    try:
        tab = browser.tab()
        tab.value(f"document.body.innerHTML = {json.dumps(PAPER)}")
        paper = base64.b64decode(tab.call("Page.printToPDF")["data"])
        tab.call("Page.addScriptToEvaluateOnNewDocument", source=RECORD_NOTES + RECORD_PROMPT)
        tab.show(*LOOKS["light"])
        tab.go(address)
        tab.wait(count("#model option"))
        with tempfile.TemporaryDirectory() as folder:
            refusing(tab, folder)
            attaching(tab, folder, paper, pictures)
        assert not browser.complaints, browser.complaints
    finally:
        browser.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
