#!/bin/bash
# Installs the named Debian packages that are missing, or says how to.
set -euo pipefail

missing=()
for package in "$@"; do
    status=$(dpkg-query --showformat '${db:Status-Status}' --show "$package" 2> /dev/null) || true
    [[ $status == installed* ]] || missing+=("$package")
done
[ ${#missing[@]} -gt 0 ] || exit 0
if [ "$(id -u)" != 0 ] || ! command -v apt-get > /dev/null; then
    echo "Packages are missing. On Debian or Ubuntu: sudo apt-get install ${missing[*]}" >&2
    exit 1
fi
apt=(env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 -qq)
install=("${apt[@]}" install -y --no-install-recommends "${missing[@]}")
"${install[@]}" > /dev/null 2>&1 || { "${apt[@]}" update && "${install[@]}" > /dev/null; }
