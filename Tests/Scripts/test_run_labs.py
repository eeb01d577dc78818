"""Tests Scripts/checks/run-labs.py with small fake labs, and the table of the real ones."""

import json
import os
import shlex
import signal
import subprocess
import tempfile
import time
import tomllib
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# A process that leaves the lab's session and its parent, and ignores requests to end.
DAEMON = """(setsid sh -c 'trap "" TERM; echo $$ > pid; exec sleep 600' > /dev/null &)
until [ -s pid ]; do sleep 0.01; done"""


class RunnerTests(unittest.TestCase):
    def setUp(self) -> None:
        self.place = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.table = "[labs]\n"

    def add(self, name: str, script: str, timeout: int = 60, alone: bool = False) -> None:
        command = shlex.join(["sh", "-c", f"cd {self.place}\n{script}", "sh", "BORED"])
        fields = f"command = {json.dumps(command)}, timeout = {timeout}, alone = {json.dumps(alone)}"
        self.table += f"{name} = {{ {fields} }}\n"

    def start(self, *arguments: str, ci: str = "true") -> subprocess.Popen[str]:
        table = self.place / "labs.toml"
        table.write_text(self.table)
        return subprocess.Popen(
            [ROOT / "Scripts/checks/run-labs.py", "/bin/true", "--table", table, "--logs",
             self.place, *arguments],
            env=os.environ | {"CI": ci}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def run_labs(self, *arguments: str, ci: str = "true") -> tuple[int, str]:
        runner = self.start(*arguments, ci=ci)
        output, _ = runner.communicate(timeout=120)
        return runner.returncode, output

    def text(self, name: str) -> str:
        return (self.place / name).read_text()

    def assert_daemon_is_gone(self) -> None:
        self.assertFalse(Path("/proc", self.text("pid").strip()).exists())

    def test_every_lab_runs_once_after_a_failure_and_keeps_its_log(self) -> None:
        self.add("bad", "echo bad >> runs; seq 1000; exit 3")
        self.add("good", 'echo good >> runs; echo "quiet $1" >&2')
        code, output = self.run_labs("--jobs", "1")
        self.assertEqual(code, 1)
        self.assertEqual(self.text("runs"), "bad\ngood\n")
        self.assertIn("\n999\n1000\n", output)
        self.assertNotIn("\n500\n", output)
        self.assertNotIn("quiet", output)
        self.assertTrue(output.endswith("labs: 1 passed, 1 failed, 0 skipped\n"))
        self.assertEqual(len(self.text("bad.log").split()), 1000)
        self.assertEqual(self.text("good.log"), "quiet /bin/true\n")

    def test_labs_run_side_by_side(self) -> None:
        for name, other in ["ab", "ba"]:
            self.add(name, f"touch {name}; until [ -e {other} ]; do sleep 0.01; done")
        self.assertEqual(self.run_labs()[0], 0)

    def test_a_lab_that_runs_alone_overlaps_no_other(self) -> None:
        for name in "abc":
            self.add(name, f"echo {name} >> runs; sleep 0.3; echo {name} >> runs", alone=name == "b")
        self.run_labs()
        self.assertEqual(self.text("runs").split(), list("aabbcc"))

    def test_a_timeout_lets_a_lab_clean_up_and_ends_all_of_its_processes(self) -> None:
        self.add("hung", f"trap 'sleep 0.2; touch clean; exit' TERM\n{DAEMON}\nsleep 600 & wait", 5)
        code, output = self.run_labs()
        self.assertEqual(code, 1)
        self.assertIn("hung timed out", output)
        self.assertTrue((self.place / "clean").exists())
        self.assert_daemon_is_gone()

    def test_a_lab_that_passes_leaves_no_process(self) -> None:
        self.add("careless", DAEMON)
        self.assertEqual(self.run_labs()[0], 0)
        self.assert_daemon_is_gone()

    def test_an_interruption_ends_the_labs_and_is_no_success(self) -> None:
        self.add("first", f"{DAEMON}\ntouch ready; sleep 600")
        self.add("second", "touch second")
        runner = self.start("--jobs", "1")
        while not (self.place / "ready").exists() and runner.poll() is None:
            time.sleep(0.01)
        runner.send_signal(signal.SIGTERM)
        runner.communicate(timeout=120)
        self.assertEqual(runner.returncode, 1)
        self.assertFalse((self.place / "second").exists())
        self.assert_daemon_is_gone()

    def test_a_skip_fails_only_in_ci_and_is_always_shown(self) -> None:
        self.add("skipper", "echo SKIPPED: needs qemu")
        for ci, expected in [("true", 1), ("", 0)]:
            code, output = self.run_labs(ci=ci)
            self.assertEqual(code, expected)
            self.assertIn("SKIPPED: needs qemu", output)
            self.assertIn("labs: 0 passed", output)

    def test_the_cpu_time_of_a_lab_includes_its_children(self) -> None:
        self.add("busy", "python3 -c 'import time\nwhile time.process_time() < 0.5: pass'; true")
        _, output = self.run_labs()
        self.assertGreaterEqual(float(output.partition(" s of CPU  busy")[0].split()[-1]), 0.5)

    def test_a_name_selects_a_lab_and_an_unknown_one_runs_none(self) -> None:
        for name in "ab":
            self.add(name, f"echo {name} >> runs")
        self.assertEqual(self.run_labs("a", "c")[0], 2)
        self.assertEqual(self.run_labs("b")[0], 0)
        self.assertEqual(self.text("runs"), "b\n")


class TableTests(unittest.TestCase):
    def setUp(self) -> None:
        self.table = tomllib.loads((ROOT / "Scripts/labs.toml").read_text())
        words = [word for lab in self.table["labs"].values() for word in lab["command"].split()]
        self.scripts = [ROOT / word for word in words if word.endswith((".py", ".sh"))]

    def test_every_integration_script_is_a_lab_or_is_run_by_hand(self) -> None:
        folder = ROOT / "Scripts/integration"
        listed = [script.name for script in self.scripts if script.parent == folder]
        present = [path.name for path in folder.iterdir() if path.is_file()]
        self.assertCountEqual(listed + self.table["by_hand"], present)

    def test_every_script_of_the_table_exists(self) -> None:
        self.assertEqual([script for script in self.scripts if not script.exists()], [])


if __name__ == "__main__":
    unittest.main()
