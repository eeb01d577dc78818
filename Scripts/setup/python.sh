#!/bin/bash
# Creates the virtual environment .build/python with the latest Python linters and the API clients
# and file formats that tests use.
set -euo pipefail
cd "$(dirname "$0")/../.."
place=.build/python
stamp=$place/made
# Once a day is new enough.
[ -z "$(find "$stamp" -mtime -1 2> /dev/null)" ] || exit 0
mkdir -p .build
python3 -m venv "$place" 2> /dev/null || {
    echo "Python's venv is missing. On Debian or Ubuntu: sudo apt-get install python3-venv" >&2
    exit 1
}
"$place/bin/pip" install --quiet --disable-pip-version-check --upgrade \
    ruff mypy openai anthropic ollama jsonschema cryptography pyarrow numpy
touch "$stamp"
