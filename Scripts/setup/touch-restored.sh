#!/bin/bash
# Gives the current time to source files that were replaced by ones with an old modification time,
# as by `cp -p`, `mv` or `tar`. The compiler would take them for unchanged.
set -euo pipefail
cd "$(dirname "$0")/../.."
find Sources Tests -type f \( -name '*.swift' -o -path 'Sources/C/*' \) -writable \
    -printf '%C@ %T@ %p\n' 2> /dev/null \
    | awk '$1 > $2 + 1' | cut -d ' ' -f 3- | xargs -r -d '\n' touch || true
