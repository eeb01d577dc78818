#!/bin/bash
# Builds a Debian package for this distribution from a built program. `make package` runs it.
#
# usage: [COMPRESSION=none] Packaging/deb.sh PROGRAM DIRECTORY
#
# See version.sh for the version format. The package is reproducible from the same sources and
# program. Library dependencies are read from the program. If the Swift runtime is not linked
# statically, the package is only suitable for tests, because no package provides that runtime.
set -euo pipefail
cd "$(dirname "$0")/.."

program=$(realpath "$1")
folder=$2
for tool in dpkg-deb dpkg-shlibdeps strip; do
    command -v "$tool" > /dev/null && continue
    echo "$tool is missing: apt-get install dpkg-dev" >&2
    exit 1
done
read -r version changed < <(Packaging/version.sh "$("$program" --version | cut -d ' ' -f 2)")
export SOURCE_DATE_EPOCH=$changed
architecture=$(dpkg --print-architecture)
work=$(mktemp -d --tmpdir bored-package.XXXXXX)
trap 'rm -rf "$work"' EXIT
root=$work/bored
maintainer="${DEBFULLNAME:-The BoredMesh authors} <${DEBEMAIL:-maintainers@boredmesh.example}>"
documents=$root/usr/share/doc/bored

# Set the umask so that file modes do not depend on who builds the package.
umask 022
make --no-print-directory -s install-files install-services BORED="$program" DESTDIR="$root" \
    PREFIX=/usr UNITS=/lib/systemd/system ZSH_COMPLETIONS=/usr/share/zsh/vendor-completions \
    > /dev/null
strip --strip-unneeded "$root/usr/bin/bored"
gzip -9n "$root"/usr/share/man/man1/*.1
install -D -m 644 Packaging/debian/copyright "$documents/copyright"
notice=/usr/share/doc/libutf8proc-dev/copyright
[ ! -e $notice ] || install -m 644 $notice "$documents/copyright.utf8proc"
install -D -m 644 Packaging/grafana/boredmesh.json "$documents/examples/grafana.json"
install -m 644 Packaging/systemd/key.conf "$documents/examples"
install -D -m 644 Packaging/debian/lintian-overrides "$root/usr/share/lintian/overrides/bored"
printf 'bored (%s) stable; urgency=medium\n\n  * Version %s.\n\n -- %s  %s\n' "$version" \
    "$version" "$maintainer" "$(date -R -u -d "@$changed")" \
    | gzip -9n > "$documents/changelog.gz"

mkdir -p "$work/debian" "$root/DEBIAN"
printf 'Source: bored\n\nPackage: bored\nArchitecture: any\n' > "$work/debian/control"
depends=$(cd "$work" && dpkg-shlibdeps --ignore-missing-info -O -e"$root/usr/bin/bored" \
    2> "$work/log") || { cat "$work/log" >&2; exit 1; }
if [[ $(ldd "$program") == *libswiftCore* ]]; then
    echo "This package is for tests: its program needs the Swift runtime of this machine." >&2
fi
sed -e "s/@version@/$version/" -e "s/@architecture@/$architecture/" \
    -e "s/@maintainer@/$maintainer/" \
    -e "s/@size@/$(du -sk "$root" | cut -f 1)/" -e "s/@depends@/${depends#*=}/" \
    Packaging/debian/control > "$root/DEBIAN/control"
install -m 755 Packaging/debian/{postinst,prerm,postrm} "$root/DEBIAN"
(cd "$root" && find etc -type f -printf '/%p\n' | sort) > "$root/DEBIAN/conffiles"
(cd "$root" && find usr lib -type f -print0 | sort -z | xargs -0 md5sum) > "$root/DEBIAN/md5sums"
chmod 644 "$root"/DEBIAN/{conffiles,md5sums,control}

mkdir -p "$folder"
package=$folder/bored_${version}_$architecture.deb
dpkg-deb --root-owner-group -Z"${COMPRESSION:-xz}" --build "$root" "$package" > /dev/null
echo "$package"
