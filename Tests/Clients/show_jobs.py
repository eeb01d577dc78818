"""Views the web UI's maps of jobs in headless Chromium against a mock, and prints the results.

    show_jobs.py PAGE [PICTURES]

PAGE is the directory with the web UI's files, and PICTURES is a directory for screenshots.
"""

import sys
from typing import ClassVar

from chromium import Browser, Tab
from manage_models import TOKEN, Owned
from page_server import JSON, Handler, Server
from use_page import LOOKS, count, say, texts

RENDER: JSON = {
    "name": "<b>render</b>.wasm", "output": "tiles", "taskCount": 144, "doneCount": 100,
    "failedCount": 1, "tasksPerMinute": 150, "secondsLeft": 18, "tasksPerCell": 1,
    "cells": "=" * 20 + "0102100120" * 8 + "!" + ">" * 6 + "." * 37,
    "workers": [
        {"name": "desk", "doneCount": 40},
        {"name": "laptop", "doneCount": 24},
        {"name": "3fa85c01", "doneCount": 16},
    ],
}  # fmt: skip
SWEEP: JSON = {
    "name": "sweep.wasm", "output": "runs/" + "long" * 30, "taskCount": 1_024_000,
    "doneCount": 0, "failedCount": 0, "tasksPerMinute": None, "secondsLeft": None,
    "tasksPerCell": 1000, "cells": ">" + "." * 1023, "workers": [],
}  # fmt: skip
TRAINING: JSON = {
    "kind": "training", "name": "<i>smol</i>", "output": "adapter", "stepCount": 200,
    "doneCount": 100, "tokensPerSecond": 310.4, "secondsLeft": 240,
    "trainingLoss": [[step, 0.5 + 3.5 / step] for step in range(1, 101)],
    "heldOutLoss": [[0, 4], [50, 1], [100, 0.8]], "workers": [{"name": "desk", "doneCount": 400}],
}  # fmt: skip


class Working(Owned):
    """Adds the route for jobs."""

    jobs: ClassVar[list[JSON]] = [RENDER, SWEEP]

    def do_GET(self) -> None:
        if self.path != "/mesh/jobs":
            super().do_GET()
        elif self.is_owner():
            self.reply({"jobs": self.jobs})


def owner(tab: Tab, address: str, pictures: str | None) -> None:
    tab.go(f"{address}#owner={TOKEN}")
    tab.wait("!document.getElementById('show-jobs').hidden")
    tab.value("document.getElementById('show-jobs').click()")
    say("focus", tab.value("document.activeElement.id"))
    say("titles", tab.value(texts("#jobs h3")))
    say("figures", tab.value(texts("#jobs .figures span")))
    say("legend", tab.value(texts("#jobs .card:first-child .legend span")))
    say("cells", tab.value(count("#jobs .tasks i")))
    say("cells of the laptop", tab.value(count("#jobs .tasks .worker1")))
    panel = "document.getElementById('mesh')"
    say("overflow", tab.value(f"{panel}.scrollWidth - {panel}.clientWidth"))
    tab.picture(pictures, "jobs")
    Working.jobs = [TRAINING]
    tab.value("import('/page/jobs.js').then(jobs => jobs.refresh())")
    tab.wait("!!document.querySelector('#jobs .curve')")
    say("training", tab.value(texts("#jobs h3, #jobs .figures span, #jobs .legend span")))
    say("held-out curve", tab.value(
        "document.querySelector('#jobs polyline.held-out').getAttribute('points')"))
    tab.picture(pictures, "training")
    Working.jobs = [{"kind": "batch", "name": "batch_6b39", "output": "the files of acme",
                     "taskCount": 9, "doneCount": 3}]
    tab.value("import('/page/jobs.js').then(jobs => jobs.refresh())")
    tab.wait("!!document.querySelector('#jobs progress')")
    tab.value("document.querySelector('#jobs .card button').click()")
    tab.wait("document.getElementById('delete').open")
    Working.jobs = []
    tab.value("import('/page/jobs.js').then(jobs => jobs.refresh())")
    tab.wait("document.getElementById('jobs').hidden")


def main() -> None:
    Handler.folder = sys.argv[1]
    server = Server()
    server.RequestHandlerClass = Working
    browser = Browser()
    try:
        tab = browser.tab()
        tab.show(*LOOKS["light"])
        tab.go(server.address)
        tab.wait("!document.getElementById('show-models').hidden")
        say("visitor", tab.value(count("#jobs[hidden], #show-jobs[hidden]")))
        owner(tab, server.address, sys.argv[2] if len(sys.argv) > 2 else None)
        say("complaints", browser.complaints)
    finally:
        browser.close()


if __name__ == "__main__":
    main()
