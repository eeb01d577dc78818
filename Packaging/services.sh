#!/bin/sh
# The steps around starting the services that the Debian package and install.sh share. This file is
# installed in PREFIX/share/bored, beside the default settings.
#
# usage: services.sh prepare|keep-open|wait
set -eu

# Whoever installs the services becomes the computer's owner, unless it has one. An upgrade does this
# only once, for a store that is not shared yet.
add_owner() {
    shared=$(find /var/lib/bored/models -maxdepth 0 -perm -g+w 2> /dev/null || true)
    login=$(cat /proc/self/loginuid 2> /dev/null || true)
    installer=${SUDO_UID:-${PKEXEC_UID:-${PACKAGEKIT_CALLER_UID:-$login}}}
    if [ "${installer:-0}" != 0 ] && [ -z "$shared" ] \
        && [ -z "$(getent group bored | cut -d : -f 4)" ] \
        && name=$(id -un "$installer" 2> /dev/null) && usermod --append --groups bored "$name"; then
        echo "$name is now in the group bored, and can manage this computer's models and fleet."
    elif [ -z "$(getent group bored | cut -d : -f 4)" ]; then
        echo "To let a user manage this computer's models and fleet: usermod -aG bored NAME"
    fi
}

# Creates a settings file with the given mode. From then on it is the administrator's.
add_settings() {
    [ -e "/etc/bored/$1" ] || [ -L "/etc/bored/$1" ] \
        || install -D -m "$2" "$(dirname "$0")/$1" "/etc/bored/$1"
}

# The key.conf of 0.1.0 used %d. systemd before 251 ignores such a line, and starts without the key.
repair_key() {
    key=/etc/systemd/system/bored-serve.service.d/key.conf
    line='Environment=BORED_KEY_FILE='
    ! grep -qs "^$line%d/" $key \
        || sed -i --follow-symlinks "s|^$line%d/|$line/run/credentials/bored-serve.service/|" $key
}

case $1 in
prepare)
    systemd-sysusers bored.conf
    [ -d /var/lib/bored ] || install -d -o bored -g bored -m 0755 /var/lib/bored
    add_owner
    add_settings node.env 644
    # This one can contain the API key.
    add_settings serve.env 640
    repair_key
    ;;
keep-open)
    # Before 0.3.0, a computer that had joined nothing served anyone, and an upgrade changes nobody's
    # access.
    if [ -d /var/lib/bored ] && [ ! -e /var/lib/bored/joined ] && [ ! -e /var/lib/bored/curated ]; then
        install -m 644 /dev/null /var/lib/bored/open
        echo "This computer is in no fleet, and stays as open as it was. To see who can use it, run: bored status"
    fi
    ;;
wait)
    # The next command should find the node, which lists its models once it has started.
    for _ in $(seq 100); do
        systemctl --quiet is-active bored-node.service || break
        ! grep -qs '"models":\["' /var/lib/bored/node.json || break
        sleep 0.1
    done
    ;;
esac
