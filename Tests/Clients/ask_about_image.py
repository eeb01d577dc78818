"""Asks a running server about an image in the web UI, and prints the result as JSON.

    ask_about_image.py URL MODEL IMAGE QUESTION MAX_TOKENS
"""

import json
import sys

from chromium import Browser, Tab
from fetch_in_page import ask, element

MESSAGES = "(await (await import('/page/store.js')).messages(location.hash.slice(1)))"


def awaited(expression: str) -> str:
    return f"(async () => {expression})()"


def look(tab: Tab, model: str, image: str, question: str, max_tokens: str) -> dict[str, object]:
    tab.wait(f"""!!{element(f'#model option[value="{model}"]')}""")
    tab.value(f"import('/page/composer.js').then(composer => composer.choose('{model}'))")
    tab.wait(f"{element('#add-image')}.checkVisibility()")
    tab.choose_files("#image-file", [image])
    tab.wait(f"!!{element('#images > *')}")
    ask(tab, question, max_tokens)
    # The stored text is the model's own, before Markdown is rendered.
    answer = f"{MESSAGES}.find(({{ state }}) => state && state !== 'running')"
    tab.wait(awaited(answer))
    # The page counts tokens in this way when a chat outgrows the context. The image takes over 30.
    path = f"{MESSAGES}.filter(({{ role }}) => role === 'user')"
    first = "(await import('/page/memory.js')).firstThatFits"
    return {
        "text": tab.value(awaited(answer + ".text")),
        "fits": [
            tab.value(awaited(f"!!await {first}({path}, {answer}, {room})")) for room in (30, 500)
        ],
    }


def main(address: str, *arguments: str) -> None:
    browser = Browser()
    try:
        tab = browser.tab()
        tab.show(1280, 800, "light")
        tab.go(address)
        print(json.dumps(look(tab, *arguments) | {"errors": browser.complaints}))
    finally:
        browser.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
