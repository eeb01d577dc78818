# What deb.sh and deb-jobs.sh share.
# shellcheck shell=bash

# Starts the package NAME, with an optional release number. The caller fills $root and $documents.
start_package() {
    name=$1
    command -v dpkg-shlibdeps > /dev/null || Scripts/setup/need.sh dpkg-dev
    read -r version changed < <(Packaging/version.sh "${2:-}")
    # The result must not depend on who builds it, or when.
    export SOURCE_DATE_EPOCH=$changed LC_ALL=C
    umask 022
    work=$(mktemp -d --tmpdir bored-package.XXXXXX)
    trap 'rm -rf "$work"' EXIT
    root=$work/$name
    documents=$root/usr/share/doc/$name
    mkdir -p "$documents" "$root/DEBIAN" "$work/debian"
}

# Prints the packages that have the shared libraries of the given programs.
shared_libraries() {
    printf 'Source: bored\n\nPackage: %s\nArchitecture: any\n' "$name" > "$work/debian/control"
    (cd "$work" && dpkg-shlibdeps --ignore-missing-info -O "$@" 2> log) | cut -d = -f 2- \
        || { cat "$work/log" >&2 && exit 1; }
}

# Adds the control files in TEMPLATES with the dependencies DEPENDS, writes the package to DIRECTORY,
# and prints its path.
finish_package() {
    local templates=$1 depends=$2 folder=$3 script size
    local architecture=${ARCHITECTURE:-$(dpkg --print-architecture)}
    local maintainer="${DEBFULLNAME:-The BoredMesh authors} <${DEBEMAIL:-maintainers@boredmesh.example}>"
    install -m 644 "$templates/copyright" "$documents"
    printf '%s (%s) stable; urgency=medium\n\n  * Version %s.\n\n -- %s  %s\n' "$name" "$version" \
        "$version" "$maintainer" "$(date -R -u -d "@$changed")" | gzip -9n > "$documents/changelog.gz"
    # In KiB. The result of du would depend on the file system.
    size=$(find "$root" -type f -printf '%s\n' | awk '{ sum += int($1 / 1024) + 1 } END { print sum }')
    sed -e "s/@version@/$version/; s/@architecture@/$architecture/; s/@maintainer@/$maintainer/" \
        -e "s/@size@/$size/; s/@depends@/$depends/" "$templates/control" > "$root/DEBIAN/control"
    for script in "$templates"/{pre,post}*; do
        sed -e "/^#include conffiles.sh/ { r $templates/conffiles.sh" -e 'd }' "$script" \
            > "$root/DEBIAN/${script##*/}"
        chmod 755 "$root/DEBIAN/${script##*/}"
    done
    (cd "$root" && find usr lib -type f -print0 | sort -z | xargs -0 md5sum) > "$root/DEBIAN/md5sums"

    mkdir -p "$folder"
    local package=$folder/${name}_${version}_$architecture.deb
    dpkg-deb --root-owner-group -Z"${COMPRESSION:-xz}" --build "$root" "$package" > /dev/null
    echo "$package"
}
