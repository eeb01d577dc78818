#!/bin/bash
# Builds the bored-jobs package from what `make jobs` has set up. `make package-jobs` runs it.
#
# usage: [COMPRESSION=none] Packaging/deb-jobs.sh DIRECTORY
set -euo pipefail
cd "$(dirname "$0")/.."

folder=$1
for tool in dpkg-deb dpkg-shlibdeps; do
    command -v "$tool" > /dev/null && continue
    echo "$tool is missing: apt-get install dpkg-dev" >&2
    exit 1
done
# The package has the version of the bored program in these sources.
read -r version changed < <(Packaging/version.sh)
export SOURCE_DATE_EPOCH=$changed
architecture=$(dpkg --print-architecture)
work=$(mktemp -d --tmpdir bored-package.XXXXXX)
trap 'rm -rf "$work"' EXIT
root=$work/bored-jobs
maintainer="${DEBFULLNAME:-The BoredMesh authors} <${DEBEMAIL:-maintainers@boredmesh.example}>"
documents=$root/usr/share/doc/bored-jobs

# Set the umask so that file modes do not depend on who builds the package.
umask 022
make --no-print-directory -s install-jobs DESTDIR="$root" PREFIX=/usr UNITS=/lib/systemd/system \
    > /dev/null
install -D -m 644 Packaging/debian-jobs/copyright "$documents/copyright"
install -m 644 .build/jobs/LICENSE.wasmtime "$documents/copyright.wasmtime"
printf 'bored-jobs (%s) stable; urgency=medium\n\n  * Version %s.\n\n -- %s  %s\n' "$version" \
    "$version" "$maintainer" "$(date -R -u -d "@$changed")" \
    | gzip -9n > "$documents/changelog.gz"

mkdir -p "$work/debian" "$root/DEBIAN"
printf 'Source: bored\n\nPackage: bored-jobs\nArchitecture: any\n' > "$work/debian/control"
depends=$(cd "$work" && dpkg-shlibdeps -O "$root"/usr/lib/bored-jobs/* 2> "$work/log") \
    || { cat "$work/log" >&2; exit 1; }
sed -e "s/@version@/$version/" -e "s/@architecture@/$architecture/" \
    -e "s/@maintainer@/$maintainer/" -e "s/@wasmtime@/$(cat .build/jobs/wasmtime-version)/" \
    -e "s/@size@/$(du -sk "$root" | cut -f 1)/" -e "s/@depends@/${depends#*=}/" \
    Packaging/debian-jobs/control > "$root/DEBIAN/control"
install -m 755 Packaging/debian-jobs/{postinst,prerm,postrm} "$root/DEBIAN"
(cd "$root" && find usr lib -type f -print0 | sort -z | xargs -0 md5sum) > "$root/DEBIAN/md5sums"

mkdir -p "$folder"
package=$folder/bored-jobs_${version}_$architecture.deb
dpkg-deb --root-owner-group -Z"${COMPRESSION:-xz}" --build "$root" "$package" > /dev/null
echo "$package"
