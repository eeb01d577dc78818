#!/usr/bin/env python3
"""Packs the files of a release archive as the Python wheel `boredmesh`.

    SOURCE_DATE_EPOCH=SECONDS wheel.py TREE VERSION PLATFORM DIRECTORY
"""

import base64
import hashlib
import os
import re
import stat
import sys
import time
import zipfile
from pathlib import Path

# `uvx boredmesh` runs the command that has the package's name. pipx links to it from elsewhere.
ALIAS = b'#!/bin/sh\nexec "$(dirname "$(readlink -f "$0")")/bored" "$@"\n'
METADATA = """\
Metadata-Version: 2.1
Name: boredmesh
Version: {version}
Summary: Peer-to-peer LLM inference on idle computers
License: Apache-2.0
Classifier: Operating System :: POSIX :: Linux
Description-Content-Type: text/markdown

This package installs the `bored` command, also under the name `boredmesh`. It has no Python module.
Start with `bored demo`.
"""
WHEEL = "Wheel-Version: 1.0\nGenerator: boredmesh\nRoot-Is-Purelib: false\nTag: {tag}\n"


def contents(tree: Path, version: str, tag: str) -> dict[str, bytes]:
    data, info = f"boredmesh-{version}.data", f"boredmesh-{version}.dist-info"
    files = {
        f"{data}/scripts/bored": (tree / "bin/bored").read_bytes(),
        f"{data}/scripts/boredmesh": ALIAS,
    }
    for source, target in (
        ("share/man/man1", f"{data}/data/share/man/man1"),
        ("share/doc/bored/licenses", f"{info}/licenses"),
    ):
        for path in sorted((tree / source).iterdir()):
            files[f"{target}/{path.name}"] = path.read_bytes()
    files[f"{info}/METADATA"] = METADATA.format(version=version).encode()
    files[f"{info}/WHEEL"] = WHEEL.format(tag=tag).encode()
    record = ""
    for name, body in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(body).digest()).decode().rstrip("=")
        record += f"{name},sha256={digest},{len(body)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    return files


def main(tree: str, version: str, platform: str, directory: str) -> None:
    # A normalized version has no leading zeros in its numbers.
    version = re.sub(r"\b\d+\b", lambda number: str(int(number[0])), version)
    tag = f"py3-none-{platform}"
    changed = time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"]))[:6]
    with zipfile.ZipFile(Path(directory, f"boredmesh-{version}-{tag}.whl"), "w") as wheel:
        for name, body in contents(Path(tree), version, tag).items():
            entry = zipfile.ZipInfo(name, changed)
            entry.external_attr = (stat.S_IFREG | (0o755 if "/scripts/" in name else 0o644)) << 16
            wheel.writestr(entry, body, zipfile.ZIP_DEFLATED)


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    main(*sys.argv[1:])
