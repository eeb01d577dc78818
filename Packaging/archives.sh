#!/bin/bash
# Prepares a directory that makes a build link miniupnpc, utf8proc and the image codecs statically.
# Their shared libraries have different names on Debian 12, Debian 13 and Ubuntu.
#
# usage: Packaging/archives.sh DIRECTORY    then: swift build --pkg-config-path DIRECTORY
set -euo pipefail

folder=$1
mkdir -p "$folder"
for name in lib{miniupnpc,utf8proc,jpeg,png16,webp,gif}.a; do
    path=$(cc -print-file-name=$name)
    [ ! -e "$path" ] || ln -sf "$path" "$folder"
done
# The linker takes the first match, and SwiftPM puts the search paths from pkg-config before any
# other. These copies of the pkg-config files therefore name the directory first.
for module in libevent libpcre2-8 libsodium liblz4 sqlite3; do
    original=$(pkg-config --variable=pcfiledir $module)/$module.pc
    sed "s|^Libs:|Libs: -L${folder// /\\\\ }|" "$original" > "$folder/$module.pc"
done
