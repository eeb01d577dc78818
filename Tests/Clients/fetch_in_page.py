"""Downloads a model in the web UI, chats with it, and prints what the page shows as JSON.

    fetch_in_page.py OWNER_URL SOURCE NAME QUESTION MAX_TOKENS

If SOURCE is empty, the model is one that the fleet already has.
"""

import json
import sys

from chromium import Browser, Tab


def element(selector: str) -> str:
    return f"document.querySelector('{selector}')"


def click(tab: Tab, selector: str) -> None:
    """Clicks with the mouse, once the element is visible and nothing covers it."""
    center = f"""(node => {{
        if (!node?.checkVisibility() || node.disabled) return null;
        node.scrollIntoView({{ block: "nearest", behavior: "instant" }});
        const box = node.getBoundingClientRect();
        const x = box.x + box.width / 2, y = box.y + box.height / 2;
        return node.contains(document.elementFromPoint(x, y)) && !node.closest("aside, form")
            ?.getAnimations().length ? {{ x, y }} : null;
    }})({element(selector)})"""
    tab.wait(f"window.clickAt = {center}")
    place = tab.value("window.clickAt")
    for kind in ["mousePressed", "mouseReleased"]:
        tab.call("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1, **place)


def fill(tab: Tab, selector: str, text: str) -> None:
    field = element(selector)
    tab.wait(f"{field}.focus(), document.activeElement === {field}")
    tab.type(text)


def fetch(tab: Tab, source: str, name: str) -> None:
    click(tab, "#show-models")
    tab.wait(f"!!{element('#models[data-owner=true]')}")
    fill(tab, "#fetch-source", source)
    fill(tab, "#fetch-name", name)
    click(tab, "#fetch")
    state = element("#action") + ".dataset.state"
    tab.wait(f"['done', 'failed', 'canceled'].includes({state})")
    if tab.value(state) != "done":
        raise RuntimeError("The download did not succeed.")
    if tab.value(element("#model") + ".value") == name:
        raise RuntimeError("The page switched the chat's model by itself.")
    click(tab, "#action-use")
    tab.wait(f"{element('#model')}.value === {json.dumps(name)}")


def choose(tab: Tab, name: str) -> None:
    click(tab, "#show-models")
    click(tab, f'[aria-label="Use in chat: {name}"]')
    tab.wait(f"{element('#model')}.value === {json.dumps(name)}")


def ask(tab: Tab, question: str, max_tokens: str) -> dict[str, object]:
    click(tab, "#more")
    fill(tab, "#temperature", "0")
    fill(tab, "#length", max_tokens)
    fill(tab, "#prompt", question)
    tab.press("Enter")
    # A large model's layers may have to be copied first.
    tab.wait(f"""(window.waits ??= new Set()).add({element('.answer')}?.innerText ?? ""),
        !!{element('.answer .facts')} && !{element('.busy')}""", 600)
    facts = tab.value(element(".answer .facts") + ".textContent")
    holders = "[...document.querySelectorAll('#map .holder > span:first-child')]"
    return {
        "text": tab.value(element(".answer .text") + ".textContent"),
        "computers": facts.partition("computed by ")[2].split(" · ")[0].split(", "),
        "waits": tab.value("[...window.waits]"),
        "map": tab.value(holders + ".map(each => each.textContent)"),
    }


def main(address: str, source: str, name: str, question: str, max_tokens: str) -> None:
    browser = Browser()
    try:
        tab = browser.tab()
        tab.show(1400, 900, "light")
        tab.go(address)
        try:
            tab.wait(f"!!{element('#model')}?.value")
            if source:
                fetch(tab, source, name)
            else:
                choose(tab, name)
            print(json.dumps(ask(tab, question, max_tokens) | {"errors": browser.complaints}))
        except RuntimeError:
            text = tab.value("document.body.innerText")
            print(f"The page shows:\n{text}\n{browser.complaints}", file=sys.stderr)
            raise
    finally:
        browser.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
