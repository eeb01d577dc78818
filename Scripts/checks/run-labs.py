#!/usr/bin/env python3
"""Runs the labs of Scripts/labs.toml, or the named ones, and keeps their logs. Most need root.

Every lab runs once, even after another has failed. None is retried, because a lab that fails now
and then has usually found a bug.
"""

import argparse
import contextlib
import ctypes
import enum
import os
import shlex
import signal
import sys
import time
import tomllib
import traceback
from collections import deque
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# A lab gets this long to remove its files and cgroups before it is killed.
CLEANUP_SECONDS = 15
SHOWN_LINE_COUNT = 60
PR_SET_CHILD_SUBREAPER = 36
# These signals stay blocked, and are waited for. One that the caller ignores stays ignored.
STOPS = {
    each for each in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    if each == signal.SIGTERM or signal.getsignal(each) != signal.SIG_IGN
}  # fmt: skip
EVENTS = STOPS | {signal.SIGCHLD}


@dataclass(frozen=True)
class Lab:
    name: str
    command: str
    timeout: float
    alone: bool = False


class Verdict(enum.IntEnum):
    """How a lab has ended, which is also the exit code of its supervisor."""

    PASSED = 0
    FAILED = 1
    TIMED_OUT = 2
    INTERRUPTED = 3
    SKIPPED = 4

    def __str__(self) -> str:
        return self.name.lower().replace("_", " ")


@dataclass(frozen=True)
class Result:
    verdict: Verdict
    seconds: float
    cpu_seconds: float


def reap() -> dict[int, tuple[int, float]]:
    """Returns the exit code and CPU seconds of each child that has ended, by process ID."""
    found = {}
    with contextlib.suppress(ChildProcessError):
        while (ended := os.wait4(-1, os.WNOHANG))[0]:
            pid, status, usage = ended
            found[pid] = (os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime)
    return found


def children() -> list[int]:
    found = []
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            fields = Path(f"/proc/{name}/stat").read_bytes().rpartition(b")")[2].split()
            if fields[1:2] == [b"%d" % os.getpid()]:
                found.append(int(name))
    return found


def end_descendants(group: int) -> None:
    """Asks a lab's process group to end, and then kills every process that is left of the lab."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(group, signal.SIGTERM)
        deadline = time.monotonic() + CLEANUP_SECONDS
        while time.monotonic() < deadline:
            time.sleep(0.05)
            reap()
            os.killpg(group, 0)
    # The children of a killed process become this one's, whatever session they are in.
    deadline = time.monotonic() + CLEANUP_SECONDS
    while (left := children()) and time.monotonic() < deadline:
        for pid in left:
            os.kill(pid, signal.SIGKILL)
        time.sleep(0.05)
        reap()


def await_verdict(pid: int, timeout: float) -> Verdict:
    deadline = time.monotonic() + timeout
    while (ended := reap().get(pid)) is None:
        event = signal.sigtimedwait(EVENTS, max(0, deadline - time.monotonic()))
        if event is None:
            return Verdict.TIMED_OUT
        if event.si_signo in STOPS:
            return Verdict.INTERRUPTED
    return Verdict.FAILED if ended[0] else Verdict.PASSED


def supervise(lab: Lab, program: Path, log: Path) -> Verdict:
    """Runs a lab to its end. The calling process must have no other children."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    words = [str(program) if word == "BORED" else word for word in shlex.split(lab.command)]
    wrapper = str(ROOT / "Scripts/checks/fail-on-skip.sh")
    pid = os.posix_spawn(
        wrapper, [wrapper, *words], os.environ | {"PYTHONDONTWRITEBYTECODE": "1"},
        file_actions=[
            (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
            (os.POSIX_SPAWN_OPEN, 1, str(log), os.O_WRONLY | os.O_APPEND, 0),
            (os.POSIX_SPAWN_DUP2, 1, 2),
        ],
        setsid=True, setsigmask=(),
        setsigdef=(signal.SIGINT, signal.SIGQUIT, signal.SIGHUP, signal.SIGPIPE, signal.SIGXFSZ),
    )  # fmt: skip
    verdict = await_verdict(pid, lab.timeout)
    end_descendants(pid)
    if verdict == Verdict.PASSED and b"\nSKIPPED" in b"\n" + log.read_bytes():
        return Verdict.SKIPPED
    return verdict


def start(lab: Lab, program: Path, log: Path) -> int:
    """Starts a lab's supervisor, and returns its process ID."""
    log.write_bytes(b"")
    if pid := os.fork():
        return pid
    try:
        os._exit(supervise(lab, program, log))
    except OSError:
        traceback.print_exc()
    finally:
        os._exit(Verdict.FAILED)


def run(labs: list[Lab], program: Path, logs: Path, jobs: int) -> dict[Lab, Result]:
    """Returns the result of each lab that has started."""
    signal.pthread_sigmask(signal.SIG_BLOCK, EVENTS)
    waiting = deque(labs)
    running: dict[int, tuple[Lab, float]] = {}
    results = {}
    while waiting or running:
        together = [lab for lab, _ in running.values()] + list(waiting)[:1]
        has_room = len(running) < jobs and not any(lab.alone for lab in together)
        if waiting and (has_room or not running):
            lab = waiting.popleft()
            running[start(lab, program, logs / f"{lab.name}.log")] = (lab, time.monotonic())
            continue
        if signal.sigwait(EVENTS) in STOPS:
            waiting.clear()
            for pid in running:
                os.kill(pid, signal.SIGTERM)
        for pid, (code, cpu_seconds) in reap().items():
            lab, began = running.pop(pid)
            verdict = Verdict(code) if code >= 0 else Verdict.FAILED
            results[lab] = Result(verdict, time.monotonic() - began, cpu_seconds)
            print(f"lab {lab.name}: {verdict}", flush=True)
    return results


def report(labs: list[Lab], results: dict[Lab, Result], logs: Path) -> bool:
    """Prints the end of each log that needs reading and a summary. Returns whether none failed."""
    verdicts = [results[lab].verdict if lab in results else Verdict.INTERRUPTED for lab in labs]
    for lab, result in results.items():
        if result.verdict not in (Verdict.PASSED, Verdict.INTERRUPTED):
            log = logs / f"{lab.name}.log"
            print(f"\n==== {lab.name} {result.verdict}. The end of {log}:")
            print(*log.read_text(errors="replace").splitlines()[-SHOWN_LINE_COUNT:], sep="\n")
    print()
    for lab, result in sorted(results.items(), key=lambda item: -item[1].seconds):
        times = f"{result.seconds:6.0f} s of {lab.timeout:<4g} {result.cpu_seconds:5.1f} s of CPU"
        print(f"{times}  {lab.name:<18} {result.verdict}")
    passed, skipped = verdicts.count(Verdict.PASSED), verdicts.count(Verdict.SKIPPED)
    failed = len(labs) - passed - skipped
    print(f"labs: {passed} passed, {failed} failed, {skipped} skipped")
    return failed == 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, metavar="BORED")
    parser.add_argument("names", nargs="*", metavar="LAB")
    parser.add_argument("--jobs", type=int, default=5, help="how many labs run at once")
    parser.add_argument("--table", type=Path, default=ROOT / "Scripts/labs.toml")
    parser.add_argument("--logs", type=Path, default=ROOT / ".build/lab-logs")
    options = parser.parse_intermixed_args()
    rows = tomllib.loads(options.table.read_text())["labs"]
    if unknown := [name for name in options.names if name not in rows]:
        parser.error(f"there is no lab {', '.join(unknown)}. Choose from: {' '.join(rows)}")
    if not os.access(options.program, os.X_OK):
        parser.error(f"{options.program} is not a program. Run make build.")
    labs = [Lab(name, **rows[name]) for name in rows if name in (options.names or rows)]
    program, logs = options.program.absolute(), options.logs.absolute()
    logs.mkdir(parents=True, exist_ok=True)
    os.chdir(ROOT)
    return 0 if report(labs, run(labs, program, logs, options.jobs), logs) else 1


if __name__ == "__main__":
    sys.exit(main())
