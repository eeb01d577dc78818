"""Tests the verdicts of Scripts/checks/list-skips.py and Scripts/checks/fail-on-skip.sh."""

import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

SCRIPTS = Path(__file__).resolve().parents[2] / "Scripts/checks"
PASSED = {"kind": "testEnded", "testID": "M.Suite/passes()/File.swift:1:1"}
CURL = "needs curl: sudo apt-get install curl"


def skipped(test: str, reason: str | None) -> dict[str, Any]:
    text = f'Test "name" skipped: "{reason}"' if reason else 'Test "name" skipped.'
    return {"kind": "testSkipped", "testID": test, "messages": [{"text": text}]}


def run(script: str, *arguments: str, ci: str) -> tuple[int, str]:
    done = subprocess.run(
        [SCRIPTS / script, *arguments], env=os.environ | {"CI": ci}, capture_output=True,
        text=True, check=False)
    return done.returncode, done.stdout


def list_skips(*events: dict[str, Any], ci: str = "true") -> tuple[int, str]:
    with tempfile.NamedTemporaryFile("w") as file:
        file.writelines(json.dumps({"payload": event}) + "\n" for event in events)
        file.flush()
        return run("list-skips.py", file.name, ci=ci)


class ListSkipsTests(unittest.TestCase):
    def test_a_run_without_skips_passes_silently(self) -> None:
        self.assertEqual(list_skips(PASSED), (0, ""))

    def test_a_skip_is_listed_and_fails_only_in_ci(self) -> None:
        event = skipped("M.Suite/`a test`(name:)/File.swift:2:1", CURL)
        for ci, expected in [("", 0), ("false", 0), ("true", 1)]:
            code, output = list_skips(PASSED, event, ci=ci)
            self.assertEqual(code, expected)
            self.assertIn(f"Skipped, {CURL}\n    M.Suite/a test\n", output)

    def test_a_hardware_skip_passes_but_excuses_no_other(self) -> None:
        hardware = skipped("M.A", "needs hardware: an ARM CPU")
        self.assertEqual(list_skips(PASSED, hardware)[0], 0)
        for reason in [CURL, "curl needs hardware: none", None]:
            self.assertEqual(list_skips(PASSED, hardware, skipped("M.AB", reason))[0], 1)

    def test_a_skipped_suite_stands_for_its_tests(self) -> None:
        _, output = list_skips(PASSED, skipped("M.A", CURL), skipped("M.A/inner()", CURL))
        self.assertIn("    M.A\n", output)
        self.assertNotIn("inner", output)

    def test_slow_tests_are_counted_by_module(self) -> None:
        slow = [skipped(f"GossipTests.A{test}", "slow")
                for test in ("", "/a()/F.swift:1:1", "/b()/F.swift:2:1")]
        summary = "Left out 2 slow tests, which `make test RELEASE=1` runs:\n    Gossip 2\n"
        self.assertEqual(list_skips(PASSED, *slow), (0, summary))

    def test_a_run_without_tests_fails_in_ci(self) -> None:
        self.assertEqual(list_skips()[0], 1)


class FailOnSkipTests(unittest.TestCase):
    def test_the_verdict_follows_the_output_and_the_exit_code(self) -> None:
        for command, ci, expected in [
            ("echo fine", "true", 0), ("echo SKIPPED: no qemu", "", 0),
            ("echo SKIPPED: no qemu", "true", 1), ("exit 3", "", 3),
            ("echo SKIPPED: needs hardware: a GPU", "true", 0),
        ]:
            self.assertEqual(run("fail-on-skip.sh", "sh", "-c", command, ci=ci)[0], expected)


if __name__ == "__main__":
    unittest.main()
