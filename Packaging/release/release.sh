#!/bin/bash
# Builds a release in .build/dist. `make release` runs it, and docs/internals/releasing.md explains it.
#
# usage: [ARCHITECTURES="amd64 arm64" SIGNING_KEY=FILE RELEASE_URL=URL] Packaging/release/release.sh
set -euo pipefail
source "$(dirname "$0")/common.sh"
cd "$scripts/../.."

read -ra architectures <<< "${ARCHITECTURES:-amd64 arm64}"
builds=$PWD/.build/portable
folder=$builds/dist
key=${SIGNING_KEY:-.build/signing.key}

check_requirements() {
    [ "$(uname -m)" = x86_64 ] && grep -qsx VERSION_CODENAME=bookworm /etc/os-release \
        || fail "A release is built on Debian 12 for x86-64, as in the image swift:6.3-bookworm. \
For this computer alone, use make package or make install."
    [[ $PWD != *[[:space:]]* ]] || fail "Build a release in a directory without spaces in its path."
    for architecture in "${architectures[@]}"; do select_architecture "$architecture"; done
    [ "${architectures[0]}" = amd64 ] || fail "ARCHITECTURES must start with amd64."
    Scripts/setup/need.sh cmake minisign dpkg-dev bzip2 xz-utils python3-pip debian-archive-keyring
    if [ -z "${SIGNING_KEY:-}" ] && [ ! -e "$key" ]; then
        minisign -G -W -f -s "$key" -p .build/signing.pub > /dev/null
    fi
    [ -s "$key" ] || fail "SIGNING_KEY must name a secret key of minisign, and $key is missing or empty."
}

package() {
    local place=$builds/$architecture
    export ARCHITECTURE=$architecture HOST_BORED=$builds/amd64/bored
    export LICENSES=$place/sysroot/licenses JOBS_RUNTIME=$place/jobs
    "$scripts/archive.sh" "$place/bored" "$architecture" "manylinux_2_28_$cpu" "$folder"
    "$scripts/archive.sh" "$place/bored-static" "$architecture-static" "musllinux_1_1_$cpu" "$folder"
    DEPENDS="libc6 (>= 2.28)" Packaging/deb.sh "$place/bored" "$folder" > /dev/null
    CROSS_CC="$toolchain/bin/clang --target=$triple --sysroot=$place/sysroot/debian -fuse-ld=lld" \
        Scripts/setup/jobs.sh "$cpu" > /dev/null
    DEPENDS="libc6 (>= 2.34), libgcc-s1, libseccomp2" Packaging/deb-jobs.sh "$folder" > /dev/null
    cp "$place/sysroot/inputs" "$folder/inputs-$architecture.txt"
}

# The image differs from the checkout's only in how the program gets into it.
write_container_files() {
    {
        cat "$scripts/Dockerfile.head"
        sed -n "/^ARG VERSION=/,\$ { s/REVISION=unknown/REVISION=${BORED_COMMIT:-unknown}/; p }" Dockerfile
    } > "$folder/Dockerfile"
    install -m 644 docker-compose.yml "$folder"
}

mkdir -p "$builds"
exec 9> "$builds/lock"
flock 9
check_requirements
read -r VERSION SOURCE_DATE_EPOCH < <(Packaging/version.sh)
rm -rf "$folder"
mkdir "$folder"
for architecture in "${architectures[@]}"; do
    select_architecture "$architecture"
    "$scripts/sysroot.sh" "$architecture" "$builds/$architecture/sysroot"
    "$scripts/compile.sh" "$architecture" "$builds/$architecture"
    (export VERSION SOURCE_DATE_EPOCH && package)
done
for source in "$builds"/amd64/sysroot/sources/*; do cp "$source" "$folder/source-${source##*/}"; done
write_container_files
install -m 644 Packaging/hosts/* "$folder"
VERSION=$VERSION "$scripts/sign.sh" "$folder" "$key"
rm -rf .build/dist
mv "$folder" .build/dist
echo "The release is in .build/dist, signed with $key. To install it, run .build/dist/install.sh"
