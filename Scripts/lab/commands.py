"""Runs commands, to their end or in the background."""

import contextlib
import json
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from lab.errors import Failure, expect

JSON = dict[str, Any]
Process = subprocess.Popen[str]
Result = subprocess.CompletedProcess[str]


def attempt(
    *command: str | Path, text: str = "", env: dict[str, str] | None = None, seconds: float = 1800
) -> Result:
    """Runs a command that may fail, with `text` as its input."""
    try:
        return subprocess.run(
            command, input=text or None, stdin=None if text else subprocess.DEVNULL, env=env,
            capture_output=True, text=True, timeout=seconds, check=False,
        )  # fmt: skip
    except subprocess.TimeoutExpired as error:
        words = shlex.join(map(str, command))
        printed = ((error.stdout or b"") + (error.stderr or b"")).decode(errors="replace")
        raise Failure(f"$ {words}\n{printed}(not done in {seconds} s)") from None


def output(done: Result, label: str = "") -> str:
    """The standard output of a command that had to succeed. In an error, `label` names it."""
    label = label or f"$ {shlex.join(map(str, done.args))}"
    expect(not done.returncode, f"{label}\n{done.stdout}{done.stderr}(exit code {done.returncode})")
    return done.stdout


def output_of(*command: str | Path, text: str = "") -> str:
    return output(attempt(*command, text=text))


def last_json(lines: str) -> JSON:
    value: JSON = json.loads(lines.splitlines()[-1])
    return value


@contextlib.contextmanager
def running(*command: str | Path, **options: Any) -> Iterator[Process]:
    """Runs a command, and kills it after the block. It is silent unless Popen's options say so."""
    streams: dict[str, Any] = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
    with subprocess.Popen(command, text=True, **streams | options) as process:
        try:
            yield process
        finally:
            process.kill()
