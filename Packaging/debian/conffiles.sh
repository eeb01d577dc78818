# In 0.1.0 the settings were conffiles, about which dpkg asks questions. It forgets a conffile that
# is missing when the next version is unpacked, so they step aside until that is done.

# Makes a service read its settings at their temporary name, in case the upgrade is interrupted.
detour() { echo "/etc/systemd/system/bored-$1.service.d/00-upgrade.conf"; }

hide_conffiles() {
    for name in node serve; do
        file=/etc/bored/$name.env
        [ -e $file ] || continue
        dpkg-query --showformat '${Conffiles}' --show bored 2> /dev/null | grep -qF " $file " \
            || continue
        mkdir -p "$(dirname "$(detour $name)")"
        printf '[Service]\nEnvironmentFile=-%s\n' $file.upgrade > "$(detour $name)"
        [ ! -d /run/systemd/system ] || systemctl --system daemon-reload || true
        mv $file $file.upgrade
    done
}

restore_conffiles() {
    for name in node serve; do
        file=/etc/bored/$name.env
        [ ! -e $file.upgrade ] || mv --backup=numbered $file.upgrade $file
        rm -f "$(detour $name)"
        rmdir "$(dirname "$(detour $name)")" 2> /dev/null || true
    done
}
