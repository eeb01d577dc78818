#!/bin/bash
# Runs a check that prints a line starting with SKIPPED if it cannot run on this machine. With
# CI=true, such a line fails the check, unless it starts with "SKIPPED: needs hardware:".
#
# usage: Scripts/checks/fail-on-skip.sh COMMAND...
set -euo pipefail
output=$(mktemp)
trap 'rm -f "$output"' EXIT
"$@" | tee "$output"
if [ "${CI:-}" = true ] && grep -qP '^SKIPPED(?!: needs hardware:)' "$output"; then
    echo "FAILED: $1 was skipped. In CI, only checks that need hardware may be skipped." >&2
    exit 1
fi
