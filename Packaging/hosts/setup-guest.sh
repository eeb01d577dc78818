#!/bin/sh
# The Linux side of setup-windows.ps1 and setup-macos.sh, which run it as root in their own Debian
# VM. It installs itself there as bored-guest.
#
# usage: setup-guest.sh enable-systemd | install [NAME] | receive | run ARGUMENT...
set -eu
export PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive
umask 022
# Lima has a user already. A new WSL distribution has only root.
owner=${SUDO_USER:-owner}

fail() {
    echo "$1" >&2
    exit 1
}

apt_install() {
    # An upgrade usually needs no network.
    apt-get -qq update || true
    apt-get -qq -o DPkg::Lock::Timeout=300 install --no-install-recommends "$@"
}

install_package() {
    pattern="bored_*_$(dpkg --print-architecture).deb"
    # shellcheck disable=SC2086
    set -- $pattern
    [ $# = 1 ] && [ -f "$1" ] || fail "Put exactly one $pattern beside the setup script."
    ! grep -qsF "  $1" SHA256SUMS || grep -qxF "$(sha256sum "$1")" SHA256SUMS \
        || fail "$1 has the wrong checksum: it is incomplete or altered."
    id "$owner" > /dev/null 2>&1 || useradd --create-home --shell /bin/bash "$owner"
    # The package adds this user to the group bored.
    SUDO_UID=$(id -u "$owner")
    export SUDO_UID
    apt_install --reinstall --allow-downgrades "./$1"
    command -v pdftotext > /dev/null || apt_install poppler-utils poppler-data \
        || echo "The web UI can't read PDF files until poppler-utils is installed." >&2
    for unit in bored-node bored-serve; do
        ! systemctl --quiet is-enabled $unit || systemctl --quiet is-active $unit \
            || fail "$unit did not start: $(journalctl --unit $unit --lines 10 --output cat)"
    done
}

case ${1:-} in
enable-systemd)
    [ -e /sbin/init ] || apt_install systemd-sysv dbus
    touch /etc/wsl.conf
    # WSL takes a key's first value, and allows a section to repeat.
    printf '[boot]\nsystemd=true\n' | cat - /etc/wsl.conf > /etc/wsl.conf.new
    mv /etc/wsl.conf.new /etc/wsl.conf
    ;;
install)
    [ -d /run/systemd/system ] || fail "systemd is not running in the VM."
    cd "$(dirname "$0")"
    install_package
    install -m 755 setup-guest.sh /usr/local/bin/bored-guest.new
    mv /usr/local/bin/bored-guest.new /usr/local/bin/bored-guest
    [ -z "${2:-}" ] || grep -q ^BORED_NODE_NAME= /etc/bored/node.env \
        || bored service set --name "$2"
    ;;
receive)
    # Each line is one report of the host's state.
    while read -r signals; do
        printf '%s\n' "$signals" > /run/bored-host.$$
        mv /run/bored-host.$$ /run/bored-host
    done
    ;;
run)
    shift
    export LC_ALL=C.UTF-8
    [ "${1:-}" != service ] || exec bored "$@"
    unset SUDO_USER SUDO_UID SUDO_GID
    HOME=$(getent passwd "$owner" | cut -d : -f 6) USER=$owner \
        exec setpriv --reuid "$owner" --regid "$(id -g "$owner")" --init-groups bored "$@"
    ;;
*) fail "Run setup-windows.ps1 or setup-macos.sh, which use this script." ;;
esac
