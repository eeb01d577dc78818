"""Failures and skips."""

import shutil


class Failure(Exception):
    """A step that went wrong."""


class Unavailable(Exception):
    """Something that the lab needs and this machine lacks. The message follows the word "needs"."""


def expect(condition: object, complaint: str) -> None:
    if not condition:
        raise Failure(complaint)


def require(*tools: str) -> None:
    if missing := [tool for tool in tools if not shutil.which(tool)]:
        raise Unavailable(", ".join(missing))
