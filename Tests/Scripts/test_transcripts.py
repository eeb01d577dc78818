"""Tests how the labs read the manual: its transcripts, and its list of a data directory's files."""

import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "Scripts"))
from lab.data_files import expect_listed
from lab.errors import Failure
from lab.transcripts import Comparison, Tokens, blocks, screen


def compare(shown, printed, is_loose=False):
    return Comparison(shown.split("|"), printed.split("|"), is_loose)


class ComparisonTests(unittest.TestCase):
    def test_what_varies_between_runs_is_ignored(self):
        for shown, printed in [
            ("5d1c07aa  online  joined 2027-01-02", "00ff1234 online joined 2031-12-24"),
            ("1.1 GiB of 4.0 GiB, in 900 ms", "3 B of 74 MiB, in 1 min 2 s"),
            ("Jan 04 21:25:13 met 192.168.77.4:7777", "Feb  1 03:00:00 met 10.0.0.1:7777"),
            ("20 tokens, 64.1 tokens/s", "20 tokens, 3 tokens/s"),
            ("bored join 4821-0937-5516", "bored join 0000-1111-2222"),
            ("bored 0.3.0 (824a9f56)", "bored 0.4.0 (dev)"),
            ("Hello", "(a node is still loading layers of smol: waiting)|Hello"),
            ("Hello there", "Hello(waiting for a node)| there"),
            ("a|...|d", "a|b|c|d"), ("a|...|d", "a|d"), ("...|a|b", "a|c|a|b"),
            ("The sea ...", "The sea is vast"),
        ]:  # fmt: skip
            self.assertIsNotNone(compare(shown, printed).pairs(), shown)

    def test_everything_else_is_a_difference(self):
        for shown, printed in [
            ("3 of 3 computers", "2 of 3 computers"), ("desk ready", "attic ready"),
            ("a", "a|b"), ("a|b", "a"), ("a|b", "b|a"), ("a|...|d", "a|d|e"), ("", "a"),
            ("x|...", "a"), ("The sea ...", "The sky is vast"), ("20 tokens", "21 tokens"),
        ]:  # fmt: skip
            self.assertIsNone(compare(shown, printed).pairs(), shown)

    def test_a_loose_block_ignores_only_numbers_and_names(self):
        self.assertIsNotNone(compare("desk runs 0-9", "attic runs 10-19", True).pairs())
        self.assertIsNone(compare("desk runs 0-9", "desk lacks 0-9", True).pairs())

    def test_an_update_keeps_the_omissions_and_then_matches(self):
        for shown, printed, expected in [
            ("", "a|b", "a|b"), ("old|...|z", "new|b|c|z", "new|...|z"),
            ("a|...|old", "a|b|c|new", "a|...|new"),
            ("x|The sea ...", "y|The sea is", "y|The sea ..."),
            ("...|smol is ready|...", "a|smol is now ready|b", "...|smol is now ready|..."),
            ("a|...|gone|...", "a|b|c", "a|..."),
        ]:  # fmt: skip
            updated = "|".join(compare(shown, printed).updated())
            self.assertEqual(updated, expected)
            self.assertIsNotNone(compare(updated, printed).pairs())

    def test_a_page_s_code_stands_for_the_real_one(self):
        tokens, printed = Tokens(), "code 1111-2222-3333 for job 0a1b2c3d"
        tokens.learn(compare("code 4821-0937-5516 for job ffff0000", printed).pairs(), [printed])
        self.assertEqual(tokens.real("4821-0937-5516 ffff0000"), "1111-2222-3333 0a1b2c3d")
        self.assertEqual(tokens.shown("job 0a1b2c3d"), "job ffff0000")

    def test_a_progress_bar_leaves_nothing_on_the_screen(self):
        self.assertEqual(screen("10%\r90%\r\x1b[K\x1b[1mDone\x1b[0m\r\n"), ["Done"])


class PageTests(unittest.TestCase):
    def test_only_console_blocks_without_an_excuse_are_run(self):
        page = "```sh|a|```|<!-- lab: not run: no GPU -->|```console|$ b|```|```console|$ c|```"
        self.assertEqual([each.is_run for each in blocks(page.split("|"))], [False, False, True])

    def test_a_command_may_have_several_lines(self):
        [block] = blocks(["```console", "laptop$ a \\", "  b", "c", "```"])
        [command] = block.commands()
        self.assertEqual((command.typed, command.shown), (["laptop$ a \\", "  b"], ["c"]))

    def test_mistakes_are_refused(self):
        for page in [
            "<!-- lab: off toaster -->|```console|$ a|```",
            "<!-- lab: not run -->|```console|$ a|```",
            "<!-- lab: fresh -->|Text|```console|$ a|```", "<!-- lab: fresh -->", "```console|$ a",
            "```console|output|```", "```console|```",
        ]:  # fmt: skip
            with self.assertRaises(Failure, msg=page):
                [each.commands() for each in blocks(page.split("|"))]

    def test_a_file_that_the_manual_lacks_is_a_failure(self):
        expect_listed(["key", "members-0a1b", "models/a/b", "fleet/roster", "ledger.db-journal"])
        for path in ("surprise", "fleet/surprise", "keys"):
            with self.assertRaises(Failure):
                expect_listed([path])


if __name__ == "__main__":
    unittest.main()
