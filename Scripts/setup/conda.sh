#!/bin/bash
# Installs packages from conda-forge in .build/NAME, unless these versions are there already.
#
# usage: Scripts/setup/conda.sh NAME PACKAGE...
set -euo pipefail
cd "$(dirname "$0")/../.."

name=${1:?} packages=("${@:2}")
tools=$PWD/.build/$name
stamp="$tools ${packages[*]}"

mkdir -p .build
exec 9> "$tools.lock"
flock 9
[ "$(cat "$tools/stamp" 2> /dev/null)" != "$stamp" ] || exit 0
conda=$(type -P micromamba mamba conda | head -n 1) || true
if [ -z "$conda" ]; then
    echo "Installing $name needs micromamba, mamba or conda. Install one of them." >&2
    exit 1
fi
echo "Installing ${packages[*]} in .build/$name"
rm -rf "$tools"
"$conda" create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge \
    "${packages[@]}" > /dev/null
echo "$stamp" > "$tools/stamp"
