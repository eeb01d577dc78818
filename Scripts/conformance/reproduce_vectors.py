#!/usr/bin/env python3
"""Reruns the scripts in Tests/Vectors that need no package but `cryptography`, in a temporary
directory. Exits with 1 if one fails, or no longer writes the committed file."""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from conformance import VECTORS

# The scripts and the files that they write, in an order in which each finds those that it reads.
WRITERS = {
    "identity": ["identity", "wire"],
    "kademlia_pieces": ["kademlia", "pieces"],
    "policies": ["policies", "policies-2"],
    "collection": ["collection", "collection-2"],
} | {
    name: [name]
    for name in (
        "pipelines", "customers", "image-tokens", "records", "parity", "fleet", "invitations",
        "circle", "accounting", "tasks", "sparse-models", "groups", "rendezvous", "curated",
        "members", "pairing", "activity", "orders", "backlogs", "verdicts",
    )
}  # fmt: skip
# These print their file instead.
PRINTERS = ["sampling", "sampling_extras", "tokenizer"]


def run(script: Path) -> bytes:
    return subprocess.run([sys.executable, "-B", script], stdout=subprocess.PIPE, check=True).stdout


def main() -> None:
    written = {name: run(VECTORS / f"{name}.py") for name in PRINTERS}
    with tempfile.TemporaryDirectory() as directory:
        for script in VECTORS.glob("*.py"):
            shutil.copy(script, directory)
        for writer, names in WRITERS.items():
            run(Path(directory, f"{writer}.py"))
            written |= {name: Path(directory, f"{name}.json").read_bytes() for name in names}
    stale = [
        f"Tests/Vectors/{name}.json differs from what its script writes"
        for name, contents in written.items()
        if contents != (VECTORS / f"{name}.json").read_bytes()
    ]
    if stale:
        sys.exit("\n".join(stale))
    print(f"{len(written)} files of vectors reproduced")


if __name__ == "__main__":
    main()
