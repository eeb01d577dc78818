"""Runs real nodes on emulated computers and networks. Scripts/README.md has an example."""

from pathlib import Path

PACKAGE = Path(__file__).resolve().parent
ROOT = PACKAGE.parents[1]
