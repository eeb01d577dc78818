#!/bin/bash
# Packs a built program as a relocatable archive and as a wheel.
#
# usage: [LICENSES=DIRECTORY HOST_BORED=PROGRAM] archive.sh PROGRAM NAME WHEEL_PLATFORM DIRECTORY
#
# HOST_BORED writes the man pages for a program that can't run here.
set -euo pipefail
export LC_ALL=C
umask 022
program=$(realpath "$1") name=$2 platform=$3 folder=$(realpath "$4")
cd "$(dirname "$0")/../.."

read -r version changed < <(Packaging/version.sh)
export SOURCE_DATE_EPOCH=$changed
work=$(mktemp -d --tmpdir bored-archive.XXXXXX)
trap 'rm -rf "$work"' EXIT

MAKEFLAGS='' make -s install-files service-files BORED="$program" DESTDIR="$work" PREFIX=/usr/local \
    FISH_COMPLETIONS=/usr/local/share/fish/vendor_completions.d > /dev/null
tree=$work/bored
mv "$work/usr/local" "$tree"
install -m 755 Packaging/uninstall.sh "$tree/share/bored"
install -D -m 644 LICENSE "$tree/share/doc/bored/licenses/boredmesh"
[ -z "${LICENSES:-}" ] || install -m 644 "$LICENSES"/* "$tree/share/doc/bored/licenses"
tar --create --directory "$work" --sort=name --mtime="@$changed" --owner=0 --group=0 \
    --numeric-owner --format=gnu bored | gzip -n > "$folder/bored-linux-$name.tar.gz"

# Package indexes refuse a version that has a commit, so a tagged release goes without.
number=${version%+*}
[ "$(git describe --tags --dirty --match "v$number" 2> /dev/null)" != "v$number" ] || version=$number
Packaging/release/wheel.py "$tree" "$version" "$platform" "$folder"
