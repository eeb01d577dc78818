#!/bin/bash
# Builds the bored-jobs package from what `make jobs` has set up. `make package-jobs` runs it.
#
# usage: [COMPRESSION=none] Packaging/deb-jobs.sh DIRECTORY
#
# For a release, set ARCHITECTURE, DEPENDS and JOBS_RUNTIME.
set -euo pipefail
cd "$(dirname "$0")/.."

source Packaging/deb-common.sh
start_package bored-jobs
runtime=${JOBS_RUNTIME:-.build/jobs}

make --no-print-directory -s install-jobs DESTDIR="$root" PREFIX=/usr UNITS=/lib/systemd/system \
    > /dev/null
install -m 644 "$runtime/LICENSE.wasmtime" "$documents/copyright.wasmtime"
install -m 644 "$runtime/wasmtime-version" "$documents"
depends=${DEPENDS:-$(shared_libraries "$root"/usr/lib/bored-jobs/*)}
finish_package Packaging/debian-jobs "$depends" "$1"
