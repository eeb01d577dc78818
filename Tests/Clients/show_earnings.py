"""Views the web UI's earnings chart in headless Chromium against a mock, and prints the results.

    show_earnings.py PAGE [PICTURES]

PAGE is the directory with the web UI's files, and PICTURES is a directory for screenshots.
"""

import sys
from typing import ClassVar

from chromium import Browser, Tab
from fleet_server import household
from manage_models import TOKEN, Owned
from page_server import JSON, Handler, Server
from use_page import LOOKS, count, each_of, say, tab_to, texts

REFRESH = "import('/page/earnings.js').then(earnings => earnings.refresh())"
CHART = "document.getElementById('earnings-chart').ariaLabel"


def period(scale: int, is_paid: bool) -> JSON:
    return {
        "requests": 12 * scale, "tokens": 9000 * scale, "units": 1500.5 * scale,
        "hours": 0.25 * scale, "traffic_bytes": 40_000_000 * scale, "energy_estimated": is_paid,
        "energy_kwh": 0.02 * scale if is_paid else None,
        "energy_cost": 0.006 * scale if is_paid else None,
        "money": 0.03 * scale if is_paid else None,
    }  # fmt: skip


def report(scales: dict[str, int], is_paid: bool = True, problem: str | None = None) -> JSON:
    return {
        "since": "2027-01-15", "until": "2027-02-13", "problem": problem,
        "currency": "EUR" if is_paid else None, "total": period(sum(scales.values()), is_paid),
        "days": [{"day": day} | period(scale, is_paid) for day, scale in scales.items()],
    }  # fmt: skip


class Earning(Owned):
    """Adds the route for earnings. Without a report, the ledger is damaged."""

    report: ClassVar[JSON | None] = report({"2027-01-15": 1, "2027-02-01": 4, "2027-02-13": 2})
    is_household: ClassVar[bool] = False

    def do_GET(self) -> None:
        if self.path == "/mesh" and self.is_household:
            self.reply(household())
        elif self.path != "/mesh/earnings":
            super().do_GET()
        elif not self.is_owner():
            return
        elif self.report:
            self.reply(self.report)
        else:
            self.refuse(500, "ledger.db is <b>damaged</b>.")


def owner(tab: Tab, address: str, pictures: str | None) -> None:
    tab.go(f"{address}#owner={TOKEN}")
    tab.wait(CHART)
    tab_to(tab, "#show-earnings")
    tab.press("Enter")
    say("focus", tab.value("document.activeElement.id"))
    say("totals", tab.value(texts("#earnings dd")))
    say("chart", tab.value(CHART))
    say("bars", tab.value(count("#earnings-chart i")))
    say("heights", tab.value(each_of("#earnings-chart i:not(.idle)", "each.style.height")))
    tab_to(tab, "#earnings-measure")
    tab.press("ArrowDown")
    tab_to(tab, "#earnings summary")
    tab.press("Enter")
    say("table", tab.value(texts("#earnings tr > *")))
    for look, view in LOOKS.items():
        tab.show(*view)
        tab.wait(f"document.getElementById('chats').hidden === {str(view[0] < 500).lower()}")
        tab.value("document.getElementById('show-earnings').click()")
        panel = "document.getElementById('mesh')"
        say(f"overflow, {look}", tab.value(f"{panel}.scrollWidth - {panel}.clientWidth"))
        tab.picture(pictures, f"earnings-{look}")


def changes(tab: Tab) -> None:
    """Each report differs from the previous one in what the page must hide or say."""
    volunteer = report({"2027-02-01": 2}, is_paid=False)
    for each in volunteer["total"], volunteer["days"][0]:
        each["curated"] = period(1, is_paid=False) | {"disk_bytes": 500_000_000}
    reports = {
        "a volunteer": (volunteer, "#earnings dd"),
        "outside a fleet": (report({"2027-02-01": 1}, is_paid=False), "#earnings dt"),
        "no work": (report({}, problem="The disk is full."), "#earnings > p"),
        "damaged": (None, "#earnings-problem"),
    }
    for subject, (served, selector) in reports.items():
        Earning.report = served
        tab.value(REFRESH)
        say(subject, tab.value(texts(selector)))
    Earning.is_household = True
    Earning.report = report({"2027-02-01": 1}, is_paid=False)
    tab.value(f"import('/page/mesh.js').then(mesh => mesh.refresh()).then(() => {REFRESH})")
    say("a household", tab.value(texts("#earnings dt")))
    say("its menu entries", tab.value(count("#show-earnings:not([hidden])")))


def main() -> None:
    Handler.folder = sys.argv[1]
    server = Server()
    server.RequestHandlerClass = Earning
    browser = Browser()
    try:
        tab = browser.tab()
        tab.show(*LOOKS["light"])
        tab.go(server.address)
        tab.wait("!document.getElementById('show-models').hidden")
        say("visitor", tab.value(count("#earnings[hidden], #show-earnings[hidden]")))
        owner(tab, server.address, sys.argv[2] if len(sys.argv) > 2 else None)
        changes(tab)
        say("complaints", browser.complaints)
    finally:
        browser.close()


if __name__ == "__main__":
    main()
