"""Waits for conditions."""

import time
from collections.abc import Callable
from typing import TypeVar

from lab.errors import expect

Value = TypeVar("Value")


def until(
    what: str, probe: Callable[[], Value | None], seconds: float = 60, interval: float = 0.1
) -> Value:
    """Calls `probe` until it returns a true value, and returns that."""
    end = time.monotonic() + seconds
    while not (value := probe()):
        expect(time.monotonic() <= end, f"timed out after {seconds:g} s waiting for: {what}")
        time.sleep(interval)
    return value


def wait_for(what: str, condition: Callable[[], object], seconds: float = 30) -> float:
    """Like `until`, but returns the seconds that it took."""
    start = time.monotonic()
    until(what, condition, seconds)
    return time.monotonic() - start
