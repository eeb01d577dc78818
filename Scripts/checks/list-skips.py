#!/usr/bin/env python3
"""Lists the tests that a run skipped, grouped by what they need.

usage: list-skips.py EVENTS    (the file that `swift test --event-stream-output-path` wrote)

With CI=true, it fails if no test ran, or if a skip's reason does not start with "needs hardware:".
The slow tests that a debug build leaves out are only counted.
"""

import json
import os
import re
import sys
import textwrap
from collections import Counter, defaultdict

HARDWARE = "needs hardware:"
# The reason that the trait `.slow` gives. It skips nothing in a release build.
SLOW = "slow"


def read_events(path: str) -> tuple[dict[str, str], bool]:
    """Returns the reason for each skipped test or suite by its ID, and whether any test ran."""
    reasons: dict[str, str] = {}
    has_run = False
    with open(path, encoding="utf-8") as events:
        for line in events:
            event = json.loads(line)["payload"]
            has_run |= event.get("kind") == "testEnded"
            if event.get("kind") == "testSkipped":
                # The message is: Test "NAME" skipped: "REASON"
                _, separator, reason = event["messages"][0]["text"].partition(' skipped: "')
                reasons[event["testID"]] = reason.removesuffix('"') if separator else "no reason"
    return reasons, has_run


def print_slow(tests: list[str]) -> None:
    # The ID of a test, unlike that of a suite, ends with its place in a file.
    counts = Counter(test.partition("Tests.")[0] for test in tests if ".swift:" in test)
    if counts:
        print(f"Left out {counts.total()} slow tests, which `make test RELEASE=1` runs:")
        modules = ", ".join(f"{module} {count}" for module, count in sorted(counts.items()))
        print(textwrap.indent(textwrap.fill(modules, 96), "    "))


def main() -> int:
    if len(sys.argv) != 2:
        print(__doc__, file=sys.stderr)
        return 64
    reasons, has_run = read_events(sys.argv[1])
    groups: defaultdict[str, list[str]] = defaultdict(list)
    for test, reason in sorted(reasons.items()):
        # A skipped suite stands for its tests.
        if reason != SLOW and not any(test.startswith(f"{suite}/") for suite in reasons):
            groups[reason].append(re.sub(r"`|\([\w:]*\)/\w+\.swift:.*", "", test))
    for reason, tests in sorted(groups.items()):
        print(f"Skipped, {reason}")
        for test in tests:
            print(f"    {test}")
    if groups:
        print('See "Tests with extra requirements" in docs/internals/testing.md.')
    print_slow([test for test, reason in reasons.items() if reason == SLOW])
    if os.environ.get("CI") != "true":
        return 0
    if not all(reason.startswith(HARDWARE) for reason in groups):
        print("FAILED: in CI, only tests that need hardware may be skipped.")
        return 1
    if not has_run:
        print("FAILED: no test ran.")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
