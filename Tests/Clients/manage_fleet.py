"""Uses the web UI of a fleet in headless Chromium against a mock, and prints what went wrong.

    manage_fleet.py PAGE [PICTURES]

PAGE is the directory with the web UI's files, and PICTURES is a directory for screenshots. The
page is not a secure context, as on a phone.
"""

import re
import sys
from urllib.parse import quote

from chromium import Browser, Tab
from fetch_in_page import click, element
from fleet_server import GB, Fleet, computer, digest, household, model
from manage_models import OVERFLOW, REFRESH, TOKEN, Owned, advance, card
from page_server import JSON, Handler, Server
from use_page import IS_QUIET, LOOKS, ask, count, each_of, say, texts

PICTURES = sys.argv[2] if len(sys.argv) > 2 else None
CHOSEN = element("#model") + ".value"


def expect(seen: object, expected: object) -> None:
    assert seen == expected, f"{seen!r} is not {expected!r}"


def shows(tab: Tab, selector: str, expected: str) -> None:
    """Checks the visible text of the matching nodes."""
    seen = tab.value(texts(selector).replace("textContent", "innerText"))
    expect(" ".join(seen.split()), expected)


def row(name: str, inside: str = "") -> str:
    return f'tr[data-key="{digest(name)}"] {inside}'


def entry(name: str) -> JSON:
    """The mock's computer or model of this name."""
    fleet = Fleet.status["fleet"]
    return next(each for each in fleet["computers"] + fleet["models"] if each["name"] == name)


def visit(tab: Tab, address: str) -> None:
    tab.go("about:blank")
    tab.go(address)
    tab.wait(count("#state:is(.good, .bad)"))
    tab.value(element("#prompt") + ".focus()")


def own(tab: Tab, address: str, page: str) -> None:
    visit(tab, f"{address}#owner={TOKEN}")
    tab.wait(count("#models[data-owner=true]"))
    click(tab, f"#show-{page}")


def posted(tab: Tab, verb: str, field: str, name: str) -> None:
    """Checks the one request that the page has sent since the last check."""
    tab.until(lambda: Fleet.posts, verb)
    expect(Fleet.posts, [f'{verb} {{"{field}":"{digest(name)}"}}'])
    Fleet.posts.clear()


def finish(tab: Tab) -> None:
    tab.until(lambda: Owned.action and Owned.action["state"] == "running", "an action runs")
    advance(state="done")


def look(tab: Tab, name: str) -> None:
    """Checks the wording, and that the page fits a phone and a desktop."""
    expect(re.findall("circle|swarm|sudo bored|--service", tab.value("document.body.innerText")), [])
    for width in [360, 1280]:
        for scheme in ["dark", "light"] if PICTURES else ["light"]:
            tab.show(width, 800, scheme)
            tab.wait(f"{element('#chats')}.hidden === {width} < 500")
            expect(tab.value(OVERFLOW), "0")
            tab.picture(PICTURES, f"{name}-{width}-{scheme}")


# Scenarios


def each_computer_has_a_row(tab: Tab, address: str) -> None:
    own(tab, address, "computers")
    shows(tab, "#overview", "4 of 5 computers online, with 36 GB of memory for models.")
    shows(
        tab, row("attic", "td"),
        "Ready | 3.1 GB of 8.0 GB | 96 GB free 14 GB used | "
        "qwen3-14b layers 26–39 Copying gemma3-4b 1.0 GB of 2.5 GB | 8.6 tokens/s | Pause",
    )  # fmt: skip
    shows(tab, "#members .state + p", "on battery | seen 3 hours ago")
    shows(tab, "#members button", "Pause | Pause | Resume")
    look(tab, "computers")
    shows(tab, row("attic", "th"), "attic")
    entry("attic")["version"] = "0.1.0+1a2b3c4"
    tab.value(REFRESH)
    shows(tab, row("attic", "th"), "attic version 0.1.0+1a2b3c4")
    advance(id="1", state="running", step="fetch", source="a/b", bytes=GB, totalBytes=4 * GB)
    entry("attic")["problem"] = "Its store can't be written."
    tab.value(REFRESH)
    tab.wait(count(row("desk", ".transfer")))
    shows(tab, row("desk", ".transfer"), "Downloading a/b 1.0 GB of 4.0 GB")
    shows(tab, row("attic", "+ tr"), "Its store can't be written.")
    look(tab, "computers-problem")


def computers_and_codes_are_removed_after_a_question(tab: Tab, address: str) -> None:
    entry("attic").update(canRevoke=True, joined=1_800_000_000)
    Fleet.status["fleet"]["codes"] = [{"id": digest("invite-1"), "name": "invite-1", "expires": 2**40}]
    own(tab, address, "computers")
    shows(tab, row("invite-1", ".wide"), "Invite code, does not expire")
    look(tab, "computers-removal")
    for name, verb in ("attic", "Remove"), ("invite-1", "Withdraw"):
        click(tab, row(name, "button.icon"))
        shows(tab, "#delete-title", f"{verb} {name}?")
        expect(Fleet.posts, [])
        click(tab, "#delete-confirm")
        posted(tab, "revoke", "id", name)


def removals_show_what_is_pending_and_lost(tab: Tab, address: str) -> None:
    fleet = Fleet.status["fleet"]
    entry("attic").update(canRevoke=True, onlyModels=["diary", "<b>"])
    fleet["pending"] = {"removals": ["guest", "invite-2"], "computers": ["studio"]}
    fleet["lostModels"] = [{"name": "notes", "source": "a/b", "command": "bored pull"}, {"name": "own"}]
    own(tab, address, "computers")
    assert "studio has yet to confirm the removal of guest and invite-2" in tab.value(texts("#standing"))
    look(tab, "pending")
    click(tab, row("attic", "button.icon"))
    assert "only copy of diary and <b>," in tab.value(texts("#delete-text"))
    click(tab, "#delete-cancel")
    del fleet["pending"]
    tab.value(REFRESH)
    shows(tab, "#standing", "")
    click(tab, "#show-models")
    shows(tab, "#lost .fit", "notes from a/b Download again | own To get it again, import its file.")
    look(tab, "lost")
    click(tab, "#lost button")
    tab.until(lambda: Fleet.posts, "a download")
    expect(Fleet.posts.pop(), 'fetch {"source":"a/b","name":"notes"}')


def a_computer_says_who_can_use_it(tab: Tab, address: str) -> None:
    fleet = Fleet.status["fleet"]
    own(tab, address, "computers")
    shows(tab, "#exposure, #join-form", "")
    fleet["isRevoked"] = True
    tab.value(REFRESH)
    assert "was removed from its fleet" in tab.value(texts("#standing"))
    shows(tab, "#join, #add-computer", "Join")
    look(tab, "revoked")
    fleet.update(isRevoked=False, isPrivate=False, isClosed=True, computers=[entry("desk")])
    tab.value(REFRESH)
    assert "talks to no other computer" in tab.value(texts("#overview"))
    fleet.update(isClosed=False, isOpenByDefault=True, closeCommand="bored close")
    tab.value(REFRESH)
    for page in ["#show-models", "#show-computers", "#new"]:
        click(tab, page)
        shows(tab, "#exposure code", "bored close")
    look(tab, "open")
    # Another origin has no owner token. Clearing the storage would race with a poll that stores it.
    visit(tab, address.replace("//", "//visitor.") + "#computers")
    click(tab, "#add-computer")
    shows(tab, "#join-form, #phone, #steps li:nth-child(2)", "On desk, get a code. bored invite")


def polls_keep_clicks_and_focus(tab: Tab, address: str) -> None:
    own(tab, address, "computers")
    button = row("attic", "button")
    box = tab.value(element(button) + ".getBoundingClientRect().toJSON()")
    mouse = {"x": box["x"] + 20, "y": box["y"] + 15, "button": "left", "clickCount": 1}
    tab.call("Input.dispatchMouseEvent", type="mousePressed", **mouse)
    entry("attic").update(state="working", memoryUsedBytes=GB)
    Fleet.status["fleet"]["computers"].reverse()
    tab.value(REFRESH)
    tab.call("Input.dispatchMouseEvent", type="mouseReleased", **mouse)
    posted(tab, "pause", "computer", "attic")
    entry("attic")["state"] = "paused"
    Fleet.status["fleet"]["computers"].append(computer("annex"))
    tab.value(REFRESH)
    tab.press("Enter")
    posted(tab, "resume", "computer", "attic")
    click(tab, "#state")
    click(tab, "#map summary")
    Fleet.status["nodes"][0]["holdings"][0]["layers"] = [0, 20]
    tab.value(REFRESH)
    expect(tab.value("document.activeElement.matches('details:not([open]) summary')"), True)
    expect(tab.value(element(".track i") + ".style.width"), "50%")


def a_newcomer_is_announced_after_a_restart(tab: Tab, address: str) -> None:
    fleet = Fleet.status["fleet"]
    fleet.update(isPrivate=False, computers=[entry("desk")])
    Fleet.invitations = [{"shortCode": code, "secondsLeft": left} for code, left in [("1", 0), ("12-34", 900)]]
    own(tab, address, "computers")
    click(tab, "#add-computer")
    click(tab, "#steps .pill")
    tab.wait(count(".short-code"))
    shows(tab, ".short-code, #steps li:nth-child(2) code", "12-34 | bored join 12-34")
    assert re.search(r"expires in 1[0-5]:\d\d\.", tab.value(texts("#steps")))
    look(tab, "code")
    click(tab, "#steps li:nth-child(2) button")
    Fleet.is_down = True
    tab.value(REFRESH)
    shows(tab, ".bad, #arrival", "Waiting for the server to restart…")
    Fleet.is_down = False
    fleet.update(isPrivate=True, computers=[entry("desk"), computer("garage")])
    tab.value(REFRESH)
    shows(tab, "#arrival, #members button", "garage joined your fleet. | Pause | Pause")
    look(tab, "add")
    click(tab, "#invitation-close")
    click(tab, "#add-computer")
    shows(tab, "#arrival", "Waiting for the new computer…")
    assert "that created the fleet" in tab.value(texts("#steps"))
    click(tab, "#new")
    tab.paste()
    expect(tab.value(f"[isSecureContext, {element('#prompt')}.value]"), [False, "bored join 12-34"])


def models_have_the_actions_that_apply(tab: Tab, address: str) -> None:
    own(tab, address, "models")
    actions = {
        "qwen3-14b": "use | unload | delete", "smollm2": "use | load | delete", "minilm": "delete",
        "boredling": "use | load | unload", "llama-70b": "delete",
    }  # fmt: skip
    for name, expected in actions.items():
        expect(tab.value(each_of(row(name, "button"), "each.dataset.key")), expected)
    shows(tab, row("llama-70b", "td"), f"42 GB | Unavailable {entry('llama-70b')['reason']} | |")
    look(tab, "models")
    entry("attic")["models"].append({"name": "smollm2", "layers": [0, 3], "layerCount": 24})
    tab.value(REFRESH)
    shows(tab, row("smollm2", ":is(th p, [data-key=unload])"), "Chat · on desk | Unload")
    titles = {"load": "Pinned boredling | Use in this chat", "unload": "Unloaded boredling"}
    for step, title in titles.items():
        click(tab, row("boredling", f"[data-key={step}]"))
        posted(tab, step, "model", "boredling")
        finish(tab)
        expect(card(tab, "done"), f"{title} | Dismiss")
    Fleet.status["isAlone"] = True
    Fleet.status["fleet"]["computers"] = []
    tab.value(REFRESH)
    shows(tab, "[data-key$=load]", "")


def deleting_asks_first(tab: Tab, address: str) -> None:
    own(tab, address, "models")
    for key in ["Escape", "Enter"]:
        click(tab, row("minilm", "[data-key=delete]"))
        tab.press(key)
    click(tab, row("smollm2", "[data-key=delete]"))
    shows(tab, "#delete p", "This removes it from desk and attic, and can't be undone.")
    look(tab, "delete")
    click(tab, "#delete-confirm")
    posted(tab, "delete", "model", "smollm2")
    Fleet.status["fleet"]["models"].remove(entry("smollm2"))
    finish(tab)
    visit(tab, f"{address}#models")
    expect(card(tab, "done"), "Deleted smollm2 | Dismiss")


def a_download_that_did_not_load_can_be_used(tab: Tab, address: str) -> None:
    advance(id="1", state="done", step="load", source="a/b", model="llama-70b")
    own(tab, address, "models")
    expect(card(tab, "done"), "Downloaded llama-70b | Use in this chat | Dismiss")
    look(tab, "downloaded")
    click(tab, "#action-use")
    expect(tab.value(CHOSEN), "llama-70b")
    shows(tab, "#state.bad", "Model unavailable")


def visitors_look_and_customers_do_not(tab: Tab, address: str) -> None:
    Fleet.status["fleet"]["models"].append(model("smollm2", "not loaded", digest=digest("twin")))
    visit(tab, f"{address}#computers")
    shows(tab, "#title, #owner-hint code, #members button", "Computers | bored page")
    click(tab, "#show-models")
    expect(tab.value(count("#stored button:not([data-key=use])")), 0)
    look(tab, "visitor")
    click(tab, row("twin", "button"))
    expect(tab.value(CHOSEN), digest("twin"))
    tab.value("localStorage.clear(), history.back()")
    tab.wait(f"{texts('#title')} === 'Models'")
    Fleet.is_customer = True
    visit(tab, f"{address}#computers")
    shows(tab, "#pages, #show-computers, #show-models", "")
    expect(tab.value(CHOSEN), "smollm2")


def a_new_browser_can_chat(tab: Tab, address: str) -> None:
    models = Fleet.status["fleet"]["models"]
    models.insert(0, model("ranker", "ready", kind="reranker"))
    models.append(model("usual", "not loaded"))
    entry("gemma3-4b")["state"] = "loaded"
    choices = {
        "usual": "usual", "boredling": "qwen3-14b", "minilm": "gemma3-4b", "llama-70b": "smollm2",
        None: "llama-70b", "absent": "boredling",
    }  # fmt: skip
    for default, expected in choices.items():
        Fleet.status["defaultModel"] = default
        visit(tab, address)
        expect(tab.value(CHOSEN), expected)
        expect(tab.value(count("option:is([value=minilm], [value=ranker])")), 0)
        tab.value("localStorage.model = 'minilm'")
        if expected == "llama-70b":
            reason = entry(expected)["reason"]
            shows(tab, "#offer", f"llama-70b is unavailable: {reason}. A message waits until it is back.")
        models.remove(entry(expected))


def only_an_unavailable_model_is_red(tab: Tab, address: str) -> None:
    visit(tab, address)
    ask(tab, "How does rain begin?")
    click(tab, "#state")
    shows(tab, "#map h3", "qwen3-14b | smollm2 | boredling | gemma3-4b | llama-70b")
    shows(tab, "#map .none", f"Unavailable: {entry('llama-70b')['reason']}.")
    edges = "(({left, right}) => [left, right])(%s.getBoundingClientRect())"
    expect(tab.value(edges % element(".track")), tab.value(edges % element(".strip")))
    tab.value(f"document.activeElement.blur(), {element('#log')}.scrollTop = 0")
    look(tab, "web-ui")
    click(tab, "#show-models")
    click(tab, row("smollm2", "button"))
    shows(tab, "#title, #state.good", "How does rain begin? | 4 computers")
    shows(tab, "#map > :first-child .verdict", "Not loaded. A message loads it.")


def a_waiting_message_shows_each_computer(tab: Tab, address: str) -> None:
    Fleet.status["defaultModel"] = "gemma3-4b"
    entry("desk")["models"].append({"name": "gemma3-4b", "layers": [0, 9], "layerCount": 34})
    Fleet.may_answer.clear()
    visit(tab, address)
    tab.type("Hello")
    tab.press("Enter")
    tab.wait(count(".loads li"))
    shows(tab, ".status", "Loading gemma3-4b…")
    shows(tab, ".loads li", "desk Loaded layers 0–8 | attic 1.0 GB of 2.5 GB")
    look(tab, "loading")
    Fleet.may_answer.set()
    tab.wait(IS_QUIET)
    shows(tab, ".loads li", "")


def names_are_text_with_their_own_direction(tab: Tab, address: str) -> None:
    def directions(selector: str) -> str:
        return str(tab.value(each_of(selector, "getComputedStyle(each).direction")))

    for name in ["מחשב 2!", "<img src=x>" + "w" * 60, "\u2069\u202eabc"]:
        Fleet.status["fleet"]["computers"].append(computer(name, version=None))
        Fleet.status["fleet"]["models"].append(model(name, "loaded", computers=[name, "desk"]))
    visit(tab, address)
    ask(tab, "איך מתחיל גשם?")
    tab.press("Control", "k")
    tab.type("גשם")
    tab.wait(count(".around"))
    expect(directions("#search, #list li, .around, #title"), "rtl | rtl | rtl | rtl")
    look(tab, "rtl")
    tab.press("Control", "k")
    tab.press("ArrowDown")
    tab.press("F2")
    expect(directions("#list input"), "rtl")
    for page in ["models", "computers"]:
        click(tab, f"#show-{page}")
        look(tab, f"rtl-{page}")
    shows(tab, row("מחשב 2!", "th"), "\u2068מחשב 2!\u2069")
    shows(tab, row("\u2069\u202eabc", "th"), "\u2068abc\u2069")
    expect(tab.value(count("img")), 0)


def a_shared_key_lasts_until_it_is_withdrawn(tab: Tab, address: str) -> None:
    Handler.key = "a+b/c="
    visit(tab, f"{address}#key={quote(Handler.key, safe='+')}")
    expect(tab.value("location.href"), address)
    tab.value("sessionStorage.clear()")
    for fragment in ["#key=%D7%A9%", "#key=", "#computers"]:
        visit(tab, address + fragment)
        shows(tab, "#state", "4 computers")
    Handler.key = "another"
    tab.value(REFRESH)
    assert "key no longer works" in tab.value(texts("#trouble p"))
    look(tab, "withdrawn")
    tab.go(f"{address}#key=another")
    tab.wait("!location.hash")
    tab.value(REFRESH)
    shows(tab, "#state, #trouble p", "4 computers")


SCENARIOS = [
    each_computer_has_a_row,
    computers_and_codes_are_removed_after_a_question,
    removals_show_what_is_pending_and_lost,
    a_computer_says_who_can_use_it,
    polls_keep_clicks_and_focus,
    a_newcomer_is_announced_after_a_restart,
    models_have_the_actions_that_apply,
    deleting_asks_first,
    a_download_that_did_not_load_can_be_used,
    visitors_look_and_customers_do_not,
    a_new_browser_can_chat,
    only_an_unavailable_model_is_red,
    a_waiting_message_shows_each_computer,
    names_are_text_with_their_own_direction,
    a_shared_key_lasts_until_it_is_withdrawn,
]


def main() -> None:
    Handler.folder = sys.argv[1]
    server = Server()
    server.RequestHandlerClass = Fleet
    browser = Browser()
    try:
        tab = browser.tab()
        for number, scenario in enumerate(SCENARIOS):
            Fleet.status, Fleet.is_customer, Fleet.is_down = household(), False, False
            Owned.action = Handler.key = None
            Fleet.may_answer.set()
            tab.show(*LOOKS["light"])
            try:
                # Each origin has its own storage, like a new browser.
                scenario(tab, server.address.replace("127.0.0.1", f"n{number}.fleet.test"))
            except (AssertionError, RuntimeError) as error:
                say(scenario.__name__, repr(error))
        say("complaints", browser.complaints)
    finally:
        browser.close()


if __name__ == "__main__":
    main()
