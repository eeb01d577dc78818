#!/bin/bash
# Checks that two builds give the same tokens and the same simulation digest. Given each build's
# bored-trace too, it compares the traces of so many seeds of every scenario.
#
# usage: Scripts/checks/compare-builds.sh BORED BORED [BORED-TRACE BORED-TRACE [SEEDS]]
set -euo pipefail
shopt -s inherit_errexit
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

results() {
    "$1" prompt "Once upon a time" --raw --alone --temperature 1 --seed 7 --max-tokens 100 --json \
        --data "$(mktemp -d -p "$work")" | grep -o '"ids":[^]]*]'
    "$1" simulate --nodes 12 --seed 1 --json | grep -o '"digest":"[^"]*"'
}

results "$1" > "$work/first"
results "$2" > "$work/second"
diff "$work/first" "$work/second"
echo "Both builds give the same tokens and the same simulation digest."

[ $# -gt 2 ] || exit 0
"$3" all 1 "${5:-200}" | tee "$work/first" | { grep ';' || true; }
"$4" all 1 "${5:-200}" | tee "$work/second" | { grep ';' || true; }
diff "$work/first" "$work/second"
echo "Both builds give the same traces."
