#!/bin/sh
# Installs or upgrades BoredMesh. Nothing runs before the last line, so a partial download of this
# script does nothing.
set -eu

# `make release` fills these in: the release's public key, the SHA-256 hashes of its archives, and
# the URL at which it is published, if any.
public_key=''
known_hashes=''
location=''

usage() {
    cat << 'END'
Usage: install.sh [OPTION]... [RELEASE]

Installs or upgrades BoredMesh in ~/.local. RELEASE is the URL or the directory of a release's
files. The default is the release that this script came with.

  --services      Install in /usr/local, and run a node and the API server under systemd (needs root)
  --prefix DIR    Install in DIR/bin and DIR/share (the default for root is /usr/local)
  --uninstall     Remove the program and its services, but keep keys, models and settings
END
}

fail() {
    printf 'install.sh: %s\n' "$1" >&2
    exit "${2:-1}"
}

has() { command -v "$1" > /dev/null; }

parse_arguments() {
    services=false uninstall=false prefix='' named=''
    while [ $# -gt 0 ]; do
        case $1 in
        --services) services=true ;;
        --uninstall) uninstall=true ;;
        --prefix=?*) prefix=${1#*=} ;;
        --prefix)
            case ${2:-} in '' | -*) fail "--prefix needs a directory." 64 ;; esac
            prefix=$2
            shift
            ;;
        -h | --help) usage && exit ;;
        -*) fail "Unknown option $1. See install.sh --help." 64 ;;
        *)
            [ -z "$named" ] || fail "Name one release, not both $named and $1." 64
            named=$1
            ;;
        esac
        shift
    done
    if [ -n "$named" ]; then
        location=${named%/install.sh}
    elif [ -f "$0" ] && [ -f "$(dirname "$0")/SHA256SUMS.minisig" ]; then
        location=$(dirname "$0")
    fi
    location=${location#file://}
}

choose_prefix() {
    if [ -z "$prefix" ]; then
        if [ "$(id -u)" = 0 ] || $services; then
            prefix=/usr/local
        else
            prefix=${HOME:?is not set, so pass --prefix}/.local
        fi
    fi
    case $prefix in
    /*) ;;
    \~ | \~/*) prefix=$HOME${prefix#?} ;;
    *) prefix=$PWD/$prefix ;;
    esac
    prefix=${prefix%/}
    # The list of installed files, relative to the prefix.
    installed=$prefix/share/bored/installed
}

check_destination() {
    had_services=false
    if grep -qs 'bored-node\.service$' "$installed"; then had_services=true services=true; fi
    was_open=false
    if $had_services && ! grep -qs BORED_CLOSED "$prefix/lib/systemd/system/bored-node.service"; then
        was_open=true
    fi
    if $services; then
        [ "$(id -u)" = 0 ] || fail "The services need root. Run this again with sudo."
        [ "$prefix" = /usr/local ] || fail "systemd finds services only in /usr/local. Omit --prefix."
        [ -d /run/systemd/system ] \
            || fail "systemd is not running. Omit --services, and start bored node yourself."
    fi
    case $prefix in
    /usr | /usr/local)
        [ ! -e /var/lib/dpkg/info/bored.prerm ] \
            || fail "The Debian package is installed. Upgrade it with apt, or run: apt remove bored"
        ;;
    esac
    [ ! -L "$prefix/bin/bored" ] || fail "$prefix/bin/bored is a link to another installation, \
$(readlink "$prefix/bin/bored"). Remove that first, or pass --prefix."
    [ ! -e "$prefix/bin/bored" ] || [ -e "$installed" ] || grep -q BoredMesh "$prefix/bin/bored" \
        || fail "$prefix/bin/bored is another program. Rename it, or pass --prefix."
}

choose_archive() {
    [ "$(uname -s)" = Linux ] || fail "BoredMesh runs on Linux. On a Mac, run setup-macos.sh."
    [ -e /proc/self ] || fail "BoredMesh needs /proc. Mount it first: mount -t proc proc /proc"
    case $(uname -m) in
    x86_64 | amd64) archive=bored-linux-amd64 ;;
    aarch64 | arm64) archive=bored-linux-arm64 ;;
    *) fail "BoredMesh needs a 64-bit system on x86-64 or ARM, and this is $(uname -m)." ;;
    esac
    # The static build is for musl, older glibc, NixOS, and 32-bit systems with a 64-bit kernel.
    glibc=$(getconf GNU_LIBC_VERSION 2> /dev/null | sed -n 's/^glibc 2\.\([0-9]*\).*/\1/p')
    if [ "${glibc:-0}" -lt 28 ] || [ "$(getconf LONG_BIT)" != 64 ] || [ -e /etc/NIXOS ]; then
        archive=$archive-static
    fi
    archive=$archive.tar.gz
}

# Copies one of the release's files to the working directory.
fetch() {
    from=${location%/}/$1
    case $location in
    http://* | https://*)
        if has curl; then
            [ -t 2 ] && progress=--progress-bar || progress=--silent
            curl --fail $progress --show-error --location --connect-timeout 20 --speed-limit 1 \
                --speed-time 30 "$from"
        elif wget --version > /dev/null 2>&1; then
            wget --no-verbose --tries 1 --timeout 30 -O - "$from"
        elif has wget; then
            # Some builds of BusyBox crash when they are given a timeout.
            wget -q -O - "$from"
        else
            fail "Downloads need curl or wget. Install one, or name a directory with the release."
        fi
        ;;
    *)
        [ -f "$from" ] || fail "Can't get $from. Name the directory with the release's files, or \
its URL with http:// or https://."
        cat -- "$from"
        ;;
    esac > "$work/$1" || fail "Can't get $from. Check the location, the network and the free space \
in ${work%/*}. Nothing was changed."
}

# Whether SHA256SUMS has a valid minisign signature: Ed25519 over the file's BLAKE2b hash.
is_signed() (
    cd "$work"
    if has minisign; then exec minisign -V -q -P "$public_key" -m SHA256SUMS; fi
    # An algorithm and a key ID, 10 bytes, precede both values. The constant is a DER header.
    { echo MCowBQYDK2VwAyEA | base64 -d && echo "$public_key" | base64 -d | tail -c +11; } > key
    sed -n 2p SHA256SUMS.minisig | base64 -d | tail -c +11 > signature
    openssl dgst -blake2b512 -binary SHA256SUMS > digest
    openssl pkeyutl -verify -pubin -keyform DER -inkey key -rawin -in digest -sigfile signature
)

# This script knows its own release. Any other has to be signed with the same key.
verify_archive() {
    hash=$(sha256sum < "$work/$archive" | cut -d ' ' -f 1)
    case " $known_hashes " in *" ${hash:?} "*) return ;; esac
    fetch SHA256SUMS
    grep -qx "$hash  $archive" "$work/SHA256SUMS" \
        || fail "$archive has the wrong checksum: it is incomplete or altered. Nothing was changed."
    has minisign || openssl pkeyutl -help 2>&1 | grep -q rawin \
        || fail "$location is not this script's release, and checking its signature needs minisign \
or OpenSSL 3. Install one of them. Nothing was changed."
    fetch SHA256SUMS.minisig
    is_signed > /dev/null 2>&1 || fail "$location is not signed with this script's key: it is \
altered, or from another publisher. Nothing was changed."
}

# Calls a function with the name of each new file.
each_file() { while IFS= read -r file; do "$1" "$file"; done < "$work/files"; }

# Files are written beside their destinations and then renamed, which also works while bored runs.
stage() {
    # A run that was killed leaves its files.
    rm -f "$prefix/$1".new-[0-9]* 2> /dev/null || true
    { mkdir -p "$prefix/${1%/*}" && cp "$work/bored/$1" "$prefix/$1$staged"; } \
        || fail "Can't write to $prefix/${1%/*}. If it is not full, use sudo or another --prefix."
}
commit() { mv -f "$prefix/$1$staged" "$prefix/$1"; }
unstage() { rm -f "$prefix/$1$staged" 2> /dev/null || true; }

clean_up() {
    [ ! -e "$work/files" ] || each_file unstage
    rm -rf "$work"
}

install_files() {
    tar -x -z -o -f "$work/$archive" -C "$work" 2> /dev/null \
        || fail "Can't unpack in ${work%/*}. Free 100 MB there, or set TMPDIR."
    $services || rm -rf "$work/bored/lib" "$work/bored/share/polkit-1"
    : > "$work/bored/share/bored/installed"
    # The program comes last, so that a run that is killed leaves the previous one.
    (cd "$work/bored" && find . -type f | cut -c 3- | sort -r) > "$work/files"
    grep -v '/installed$' "$work/files" > "$work/bored/share/bored/installed"
    grep -svxF -f "$work/files" "$installed" > "$work/obsolete" || true
    each_file stage
    version=$("$prefix/bin/bored$staged" --version) || fail "The program does not run from \
$prefix/bin. If that is mounted noexec, pass another --prefix. Nothing was changed."
    sync "$prefix/bin/bored$staged" 2> /dev/null || true
    trap '' HUP INT TERM
    each_file commit
    while IFS= read -r file; do rm -f "$prefix/$file"; done < "$work/obsolete"
    rm "$work/files"
    echo "Installed $version in $prefix/bin."
}

start_services() {
    PATH=$PATH:/usr/sbin:/sbin "$prefix/share/bored/services.sh" prepare
    ! $was_open || "$prefix/share/bored/services.sh" keep-open
    systemctl daemon-reload
    started=''
    for unit in bored-node bored-serve; do
        if ! $had_services; then
            # A removed Debian package leaves its units masked, and remembers their links.
            ! has deb-systemd-helper \
                || DPKG_MAINTSCRIPT_PACKAGE=bored deb-systemd-helper purge $unit.service
            systemctl --quiet unmask $unit
            systemctl --quiet reenable $unit
        fi
        if systemctl --quiet is-enabled $unit || systemctl --quiet is-active $unit; then
            systemctl reset-failed $unit 2> /dev/null || true
            systemctl restart $unit
            started="$started $unit"
        else
            echo "$unit is disabled. To start it: sudo systemctl enable --now $unit"
        fi
    done
    "$prefix/share/bored/services.sh" wait
    for unit in $started; do
        systemctl --quiet is-active "$unit" || fail "$unit did not start. See: journalctl -u $unit"
        echo "$unit is running the new version."
    done
}

suggest_next_step() {
    found=$(command -v bored || true)
    if ! [ "$found" -ef "$prefix/bin/bored" ]; then
        [ -z "$found" ] || echo "Your shell finds another copy first: $found"
        echo "Run this, and add it to your shell's profile: export PATH=\"$prefix/bin:\$PATH\""
    fi
    if [ "$(id -u)" = 0 ] && [ -n "${SUDO_USER:-}" ] && has getent; then
        own=$(getent passwd "$SUDO_USER" | cut -d : -f 6)/.local/bin/bored
        [ ! -e "$own" ] || [ "$own" -ef "$prefix/bin/bored" ] \
            || echo "$own may hide this copy. To remove it, run without sudo: install.sh --uninstall"
    fi
    if $services; then
        echo "Next, run bored status. To pool computers, run bored invite on one."
    elif $is_upgrade; then
        echo "Restart any node or server that is still running the previous version."
    else
        echo "Next, run bored demo."
    fi
}

main() {
    parse_arguments "$@"
    choose_prefix
    if $uninstall; then
        [ -f "$installed" ] || fail "This script has installed nothing in $prefix. If you used sudo \
or --prefix then, do the same now."
        exec sh "$prefix/share/bored/uninstall.sh"
    fi
    [ -n "$public_key" ] || fail "This is a template. Run make release, then .build/dist/install.sh."
    [ -n "$location" ] || fail "Name the URL or the directory of a release. See --help." 64
    for tool in tar gzip sha256sum find; do has $tool || fail "Install $tool first."; done
    check_destination
    choose_archive
    is_upgrade=false
    [ ! -e "$prefix/bin/bored" ] || is_upgrade=true

    umask 022
    work=$(mktemp -d)
    staged=.new-$$
    trap clean_up EXIT
    trap 'exit 130' HUP INT TERM
    echo "Getting $archive from $location"
    fetch "$archive"
    verify_archive
    install_files
    ! $services || start_services
    suggest_next_step
}

{ main "$@" < /dev/null; }
