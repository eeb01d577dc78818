#!/bin/bash
# Builds a Debian package for this distribution from a built program. `make package` runs it.
#
# usage: [COMPRESSION=none] Packaging/deb.sh PROGRAM DIRECTORY
#
# See version.sh for the version format. The package is reproducible from the same sources and
# program. Library dependencies are read from the program. If the Swift runtime is not linked
# statically, the package is only suitable for tests, because no package provides that runtime.
#
# For a release's program, which is stripped already and may not run here, set ARCHITECTURE, DEPENDS,
# LICENSES (a directory of notices) and HOST_BORED (a program that writes the man pages).
set -euo pipefail
cd "$(dirname "$0")/.."

program=$(realpath "$1")
folder=$2
source Packaging/deb-common.sh
start_package bored "$("${HOST_BORED:-$program}" --version | cut -d ' ' -f 2)"

make --no-print-directory -s install-files service-files BORED="$program" DESTDIR="$root" \
    PREFIX=/usr UNITS=/lib/systemd/system ZSH_COMPLETIONS=/usr/share/zsh/vendor-completions \
    > /dev/null
gzip -9n "$root"/usr/share/man/man1/*.1
mkdir "$documents/licenses"
if [ -n "${LICENSES:-}" ]; then
    install -m 644 "$LICENSES"/* "$documents/licenses"
else
    # The libraries that archives.sh links in, and those of the web UI.
    for notice in /usr/share/doc/lib{utf8proc,miniupnpc,jpeg*turbo*,png,webp,gif}-dev \
        /usr/share/doc/libjs-{markdown-it,highlight.js,katex}; do
        [ ! -e "$notice/copyright" ] || cp "$notice/copyright" "$documents/licenses/${notice##*/}"
    done
fi

depends=${DEPENDS:-}
if [ -z "$depends" ]; then
    strip --strip-unneeded "$root/usr/bin/bored"
    # The last ones are loaded on first use.
    depends="$(shared_libraries "$root/usr/bin/bored"), libcurl4, libedit2, libqrencode4, libzstd1"
    depends+=", ca-certificates"
    if [[ $(ldd "$program") == *libswiftCore* ]]; then
        echo "This package is for tests: its program needs the Swift runtime of this machine." >&2
    fi
fi
finish_package Packaging/debian "$depends" "$folder"
