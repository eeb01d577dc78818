#!/bin/bash
# Prints the package version for these sources and the Unix time of their last change. The version
# includes the commit time, so a later package upgrades an earlier one:
#
#   0.1.0+git20261220.203015.1a2b3c4                            a commit and its time (UTC)
#   0.1.0+git20261220.203015.1a2b3c4.changed20261220.211500     with uncommitted changes
#   0.1.0                                                       no commit information
#
# usage: [VERSION=TEXT] [SOURCE_DATE_EPOCH=SECONDS] Packaging/version.sh [RELEASE]
# RELEASE defaults to the release number in the sources.
set -euo pipefail
cd "$(dirname "$0")/.."

release=${1:-$(sed -n 's/^ *SoftwareVersion(\([0-9]*\), \([0-9]*\), \([0-9]*\),.*/\1.\2.\3/p' \
    Sources/Base/Identity/SoftwareVersion.swift)}
: "${release:?is missing from SoftwareVersion.swift}"

utc() { date -u -d "@$1" +%Y%m%d.%H%M%S; }

# `git archive` records the commit in Packaging/commit. Use git only if it tracks this script,
# because unpacked sources may sit inside another project's repository.
read -r seconds commit < Packaging/commit || true
changed=
if git ls-files --error-unmatch Packaging/version.sh > /dev/null 2>&1; then
    read -r seconds commit < <(git log -1 --format='%ct %H')
    git diff --quiet HEAD -- 2> /dev/null || changed=${SOURCE_DATE_EPOCH:-$(date +%s)}
fi
if [[ ! $seconds =~ ^[0-9]+$ ]]; then
    echo "${VERSION:-$release} ${SOURCE_DATE_EPOCH:-$(date +%s)}"
    exit
fi
version=$release+git$(utc "$seconds").${commit:0:7}
[ -z "$changed" ] || version=$version.changed$(utc "$changed")
echo "${VERSION:-$version} ${SOURCE_DATE_EPOCH:-${changed:-$seconds}}"
