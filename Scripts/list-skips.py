#!/usr/bin/env python3
"""Lists the tests that a run skipped, and what each needs.

usage: list-skips.py EVENTS    (the file that `swift test --event-stream-output-path` wrote)
"""

import json
import sys


def main() -> None:
    skipped: dict[str, str] = {}
    with open(sys.argv[1]) as events:
        for line in events:
            event = json.loads(line)["payload"]
            if event.get("kind") == "testSkipped":
                skipped[event["testID"]] = event["messages"][0]["text"]
    # A skipped suite stands for its tests.
    shown = [test for test in skipped if not any(test.startswith(f"{s}/") for s in skipped)]
    for test in sorted(shown):
        print(f"{test.split('.')[0]}: {skipped[test]}")
    if shown:
        print('See "Tests with extra requirements" in CONTRIBUTING.md.')


if __name__ == "__main__":
    main()
