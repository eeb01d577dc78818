#!/bin/sh
# Removes what install.sh has installed. Keys, models and settings stay. This file is installed in
# PREFIX/share/bored, beside the list of those files.
set -eu
cd "$(dirname "$0")"
prefix=${PWD%/share/bored}

fail() {
    echo "$1" >&2
    exit 1
}

[ $# = 0 ] || fail "This script removes BoredMesh from $prefix, and takes no arguments."
[ -f installed ] || fail "install.sh has installed nothing in $prefix."
[ -w . ] || fail "$prefix is not yours to change. Run: sudo $PWD/uninstall.sh"
has_services=false
if grep -q 'bored-node\.service$' installed; then
    has_services=true
    for unit in bored-serve.service bored-node.service; do
        [ ! -e "$prefix/lib/systemd/system/$unit" ] || systemctl --quiet disable --now $unit
    done
fi
# This script and the list go last, so that an interrupted run can be repeated.
grep -v '/uninstall\.sh$' installed | while IFS= read -r file; do rm -f "$prefix/$file"; done
rm -f installed uninstall.sh
cd /
find "$prefix/share/doc/bored/manual" -depth -type d -exec rmdir {} \; 2> /dev/null || true
rmdir "$prefix/share/doc/bored/licenses" "$prefix/share/doc/bored/examples" \
    "$prefix/share/doc/bored" "$prefix/share/bored" 2> /dev/null || true

echo "Removed BoredMesh from $prefix. Your keys and models stay in ~/.bored."
if $has_services; then
    systemctl daemon-reload
    echo "Those of the services stay in /var/lib/bored, and their settings in /etc/bored."
    [ ! -L /var/lib/bored/models ] || echo "Their models stay in $(readlink /var/lib/bored/models)."
fi
