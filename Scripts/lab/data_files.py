"""Checks that the manual's list of a data directory's files is complete."""

import re
from collections.abc import Iterable

from lab import ROOT
from lab.errors import expect

PAGE = "docs/reference/data-directory.md"
# What exists only while a listed file is being written.
SCRATCH = r"(?:[.-](?:new|journal|wal|shm)\b.*)?"


def expect_listed(paths: Iterable[str]) -> None:
    """The paths are those of files, relative to their data directory."""
    names = re.findall(r"^\| `([^`]+)` \|", (ROOT / PAGE).read_text(), re.MULTILINE)
    patterns = [
        re.sub("[A-Z]+", "[^/]+", re.escape(name.rstrip("/")))
        + ("(?:/.*)?" if name.endswith("/") else SCRATCH)
        for name in names
    ]
    unlisted = sorted({path for path in paths if not re.fullmatch("|".join(patterns), path)})
    expect(not unlisted, f"{PAGE} lacks {unlisted}. Add to DataFile.swift, and run make manual.")
