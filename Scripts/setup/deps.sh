#!/bin/bash
# Installs what a build needs (Debian, Ubuntu), or says what is missing and how to get it.
set -euo pipefail

packages=(libsodium-dev liblz4-dev libpcre2-dev libutf8proc-dev libcurl4-openssl-dev
    libevent-dev libedit-dev libnatpmp-dev libminiupnpc-dev libqrencode-dev opencl-c-headers
    libjs-markdown-it libjs-highlight.js libjs-katex zlib1g-dev libzstd-dev libsqlite3-dev pkg-config
    libjpeg-dev libpng-dev libwebp-dev libgif-dev)
modules=(libsodium liblz4 libpcre2-8 libutf8proc libcurl libevent libedit miniupnpc libqrencode
    zlib libzstd sqlite3 libjpeg libpng libwebp)
# Without a pkg-config file.
headers=(natpmp.h CL/cl.h gif_lib.h)
# Built into the gateway's page.
scripts=(markdown-it/markdown-it.js highlight.js/highlight.min.js katex/katex.js)

# Debian 13 has markdown-it only as a Node.js module, with a file of a few lines in the place of the
# browser's version. There, it is bundled for the web UI.
markdown=/usr/share/javascript/markdown-it/markdown-it.js
bundle=$(dirname "$0")/../../.build/web/markdown-it.js
needs_bundle() { [ -e $markdown ] && [ "$(stat -L -c %s $markdown)" -lt 10000 ]; }

complete() {
    command -v pkg-config > /dev/null && pkg-config --exists "${modules[@]}" || return 1
    for header in "${headers[@]}"; do [ -e "/usr/include/$header" ] || return 1; done
    for script in "${scripts[@]}"; do [ -e "/usr/share/javascript/$script" ] || return 1; done
}

if ! complete; then
    if [ "$(id -u)" = 0 ] && command -v apt-get > /dev/null; then
        echo "Installing ${packages[*]}"
        "$(dirname "$0")/need.sh" "${packages[@]}"
    fi
    if ! complete; then
        echo "These libraries are missing: libsodium, lz4, pcre2 (8 bit), utf8proc, curl, libevent, libedit, natpmp, miniupnpc, libqrencode, zlib, zstd, SQLite, libjpeg-turbo, libpng, libwebp, giflib, OpenCL's headers, markdown-it, highlight.js, katex, pkg-config." >&2
        echo "On Debian or Ubuntu: sudo apt-get install ${packages[*]}" >&2
        exit 1
    fi
fi

if needs_bundle && [ ! -e "$bundle" ]; then
    "$(dirname "$0")/need.sh" esbuild node-punycode
    mkdir -p "$(dirname "$bundle")"
    echo 'window.markdownit = require("markdown-it");' | NODE_PATH=/usr/share/nodejs \
        esbuild --bundle --log-level=warning > "$bundle.part"
    mv "$bundle.part" "$bundle"
fi

if ! command -v swift > /dev/null; then
    echo "The Swift toolchain is missing: install Swift 6.3 from https://swift.org/install" >&2
    exit 1
fi
version=$(swift --version 2> /dev/null | sed -n 's/.*Swift version \([0-9]*\.[0-9]*\).*/\1/p' | head -n 1)
if [ "$(printf '%s\n6.3\n' "$version" | sort -V | head -n 1)" != 6.3 ]; then
    echo "Swift $version is too old: BoredMesh needs 6.3 (https://swift.org/install)" >&2
    exit 1
fi
