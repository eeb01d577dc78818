#!/bin/sh
# Runs BoredMesh on a Mac, in a Lima VM. See docs/getting-started/windows-and-macos.md.
set -eu

usage='Usage: sh setup-macos.sh [--memory GIB | --uninstall]

Installs or upgrades BoredMesh from the Debian package beside this script.

  --memory GIB    The memory of the VM (at first, half of the RAM)
  --uninstall     Undo the setup, and ask whether to delete keys and models'
vm=boredmesh
label=org.boredmesh.agent
domain=gui/$(id -u)
state="$HOME/Library/Application Support/BoredMesh"
login_item=$HOME/Library/LaunchAgents/$label.plist
launcher=$HOME/.local/bin/bored
launcher_text="#!/bin/sh
exec limactl shell $vm sudo /usr/local/bin/bored-guest run \"\$@\""
# Lima's other port forwarder carries no UDP.
export LIMA_SSH_PORT_FORWARDER=false

fail() {
    printf '%s\n' "$1" >&2
    exit "${2:-1}"
}

ask() {
    printf '%s [y/N] ' "$1"
    read -r answer || return 1
    case $answer in [yY] | [yY][eE][sS]) ;; *) return 1 ;; esac
}

# Replaces the file $1 with the standard input, and gives it the mode $2.
write() { mkdir -p "${1%/*}" && cat > "$1.new" && chmod "$2" "$1.new" && mv -f "$1.new" "$1"; }
xml() { printf '%s\n' "$1" | sed 's/&/\&amp;/g; s/</\&lt;/g; s/>/\&gt;/g'; }
in_vm() { limactl shell $vm sudo "$@"; }
# Prints nothing if there is no VM.
vm_field() { limactl list --format "{{$1}}" $vm 2> /dev/null; }
is_port_open() { [ "$(vm_field '(index .Config.PortForwards 0).HostIP')" = 0.0.0.0 ]; }
is_agent_loaded() { launchctl print "$domain/$label" > /dev/null 2>&1; }

start_vm() {
    # A power failure can leave it in this state.
    [ "$(vm_field .Status)" != Broken ] || limactl stop --force $vm
    limactl start --tty=false $vm
}

stop_agent_and_vm() {
    ! is_agent_loaded || launchctl bootout "$domain/$label"
    [ "$(vm_field .Status)" != Running ] || limactl stop $vm
}

# Prints the words of /run/bored-host. A signal that can't be read is left out.
signals() {
    ps -A -ww -o %cpu= -o comm= | awk -v cores="$(sysctl -n hw.ncpu)" '
        !/(com\.apple\.Virtualization\.VirtualMachine|limactl)$/ { load += $1 / cores }
        END { if (NR) printf "load=%d ", (load > 100 ? 100 : load) }'
    ioreg -r -c IOHIDSystem -d 1 | awk '/"HIDIdleTime"/ && !seen++ { printf "idle=%d ", $NF / 1e9 }'
    pmset -g batt | awk '
        /drawing from/ { plugged = /AC Power/; printf "plugged=%s ", (plugged ? "yes" : "no") }
        /InternalBattery/ && match($0, /[0-9]+%/) {
            printf "battery=%d ", substr($0, RSTART, RLENGTH - 1)
            printf "full=%s ", (plugged && /; (charged|not charging)/ ? "yes" : "no")
        }'
    $announces || return 0
    # If a VPN has the default route, ipconfig knows no address for it.
    for interface in $(route -n get default | awk '/interface:/ { print $2 }') en0 en1; do
        if address=$(ipconfig getifaddr "$interface"); then
            printf 'address=%s:7777' "$address"
            return
        fi
    done
}

# launchd runs this, and restarts it when it ends.
run_agent() {
    exec > "$state/agent.log" 2>&1
    start_vm
    is_port_open && announces=true || announces=false
    while printf '%s\n' "$(export LC_ALL=C && signals 2> /dev/null)"; do sleep 5; done \
        | in_vm /usr/local/bin/bored-guest receive || true
    # Leave time for a limactl restart or edit.
    sleep 30
    fail "The connection to the VM has ended."
}

install_agent() {
    write "$state/setup-macos.sh" 644 < "${0##*/}"
    write "$state/$label.plist" 644 << END
<?xml version="1.0" encoding="UTF-8"?>
<plist version="1.0"><dict>
    <key>Label</key><string>$label</string>
    <key>ProgramArguments</key><array>
        <string>/bin/sh</string>
        <string>$(xml "$state/setup-macos.sh")</string>
        <string>--agent</string>
    </array>
    <key>EnvironmentVariables</key><dict>
        <key>PATH</key><string>$(xml "${limactl%/*}"):/usr/bin:/bin:/usr/sbin:/sbin</string>
        <key>LIMA_HOME</key><string>$(xml "${LIMA_HOME:-$HOME/.lima}")</string>
    </dict>
    <key>KeepAlive</key><true/>
    <!-- launchd throttles the CPU and I/O of the other types. -->
    <key>ProcessType</key><string>Interactive</string>
</dict></plist>
END
    if [ -e "$login_item" ] || ask "Start BoredMesh whenever you log in?"; then
        write "$login_item" 644 < "$state/$label.plist"
    fi
    if is_agent_loaded; then
        launchctl kickstart -k "$domain/$label"
    else
        launchctl bootstrap "$domain" "$state/$label.plist"
    fi
}

prepare_vm() {
    ram=$(($(sysctl -n hw.memsize) / 1073741824))
    [ "${memory:-0}" -lt "$ram" ] || fail "--memory must be less than this Mac's $ram GiB." 64
    if [ -z "$(vm_field .Status)" ]; then
        : "${memory:=$((ram / 2))}"
        ask "Download Debian into a VM with $memory GiB of memory, and add the command bored?" \
            || fail "Nothing was changed."
        limactl create --tty=false --name $vm --memory "$memory" --cpus "$(sysctl -n hw.ncpu)" \
            ./lima.yaml
    elif [ -n "$memory" ]; then
        stop_agent_and_vm
        limactl edit --tty=false --memory "$memory" $vm
    fi
    if ! is_port_open && ask "Let other computers reach UDP port 7777, on every network?"; then
        stop_agent_and_vm
        limactl edit --tty=false --set '.portForwards[0].hostIP = "0.0.0.0"' $vm
    fi
    start_vm
}

install_package() {
    in_vm test -e /etc/systemd/system/bored-node.service.d/lima.conf \
        || fail "The VM's setup has failed. Check the network, and run: limactl restart $vm"
    folder=/var/cache/bored-setup
    in_vm sh -c "rm -rf $folder && mkdir $folder"
    for file in setup-guest.sh bored_*.deb SHA256SUMS; do
        [ ! -f "$file" ] || in_vm dd status=none "of=$folder/$file" < "$file"
    done
    # The VM's own host name is the same on every Mac.
    in_vm sh $folder/setup-guest.sh install "$(scutil --get LocalHostName)"
}

install() {
    limactl=$(command -v limactl) || fail "Install Lima 2.0 or later first: brew install lima"
    CDPATH='' cd "$(dirname "$0")"
    for file in lima.yaml setup-guest.sh bored_*.deb; do
        [ -f "$file" ] || fail "Put $file beside this script."
    done
    prepare_vm
    echo "Installing the package in the VM."
    install_package < /dev/null > /dev/null
    [ -e "$launcher" ] || printf '%s\n' "$launcher_text" | write "$launcher" 755
    install_agent
    is_port_open || echo "Other computers can't connect to this one. Run bored invite on another."
    if [ "$(cat "$launcher")" != "$launcher_text" ]; then
        echo "$launcher is another program. Rename it, and run this again."
    elif [ "$(command -v bored)" != "$launcher" ]; then
        echo "Run this, and add it to ~/.zprofile: export PATH=\"\$HOME/.local/bin:\$PATH\""
    fi
    echo "BoredMesh is running. Try bored status, or bored page for the web UI."
}

uninstall() {
    stop_agent_and_vm
    rm -rf "$login_item" "$state"
    [ "$(cat "$launcher" 2> /dev/null)" != "$launcher_text" ] || rm "$launcher"
    echo "BoredMesh no longer runs."
    if [ -n "$(vm_field .Status)" ] && ask "Also delete its VM, with its keys and models?"; then
        limactl delete --force $vm
    fi
}

[ "$(id -u)" != 0 ] || fail "Run this without sudo."
memory=${2:-}
case $#:$* in
0: | 2:--memory\ [1-9] | 2:--memory\ [1-9][0-9] | 2:--memory\ [1-9][0-9][0-9]) install ;;
1:--uninstall) uninstall ;;
1:--agent) run_agent ;;
1:-h | 1:--help) echo "$usage" ;;
*) fail "$usage" 64 ;;
esac
