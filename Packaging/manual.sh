#!/bin/sh
# Copies the manual to a directory, whose earlier contents it replaces. `make install` runs it.
#
# usage: Packaging/manual.sh DIRECTORY/manual
#
# A link to a file that stays in the repository, such as a source file, becomes plain text.
set -eu
case ${1:-} in
*/manual) ;;
*) echo "usage: $0 DIRECTORY/manual" >&2 && exit 64 ;;
esac
umask 022
rm -rf "$1"
mkdir -p "$1"
target=$(realpath "$1")
cd "$(dirname "$0")/.."

shipped='README.md Protocol.md docs'
others=
for name in * .[!.]*; do
    case " $shipped " in *" $name "*) ;; *) others="$others${others:+|}$name" ;; esac
done
# shellcheck disable=SC2086
cp -R --no-preserve=mode $shipped "$target"
find "$target" -name '*.md' -exec sed -i -z -E \
    "s,\[([^][]*)\]\((\.\./)*($others)([/#][^)]*)?\),\1,g" {} +
