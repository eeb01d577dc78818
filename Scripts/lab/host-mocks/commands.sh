#!/bin/bash
# Stands in for the commands of Windows and macOS, under their names, for test-host-setup.py.
#
# $MOCK holds their state. Commands for the VM go to the program $GUEST, and one that matches the
# pattern $FAIL fails. So does any call that is not listed here.
set -eu
call="${0##*/} $*"
echo "$call" >> "$MOCK/calls"
[[ ! $call =~ ${FAIL:-^$} ]] || exit 255
vm=$MOCK/vm
utf16() { printf '%s\r\n' "$@" | iconv -f UTF-8 -t UTF-16LE; }
is() { grep -qx "$1" "$vm"; }
root='wsl.exe --distribution BoredMesh --user root'

case $call in
'wsl.exe --version') utf16 "Версия WSL: ${WSL:-2.6.1.0}" 'Версия ядра: 6.6.87.2-1' ;;
'wsl.exe --list --quiet') utf16 Ubuntu BoredMesh2 && { [ ! -e "$vm" ] || utf16 BoredMesh; } ;;
'wsl.exe --install Debian --name BoredMesh --version 2 --no-launch')
    [ -n "${NEEDS_REBOOT:-}" ] || echo Stopped > "$vm"
    ;;
'wsl.exe --shutdown') tr -d '\0' < "$HOME/.wslconfig" > "$MOCK/applied" ;;
'wsl.exe --terminate BoredMesh' | 'limactl stop --force boredmesh') echo Stopped > "$vm" ;;
'wsl.exe --unregister BoredMesh' | 'limactl delete --force boredmesh') rm "$vm" ;;
"$root --exec wslinfo --networking-mode") grep -som 1 mirrored "$MOCK/applied" || echo nat ;;
"$root --exec test -d /run/systemd/system") grep -q enable-systemd "$MOCK/calls" ;;
"$root --exec "*) exec "$GUEST" "${@:6}" ;;
"$root --cd "*' --exec '*) exec "$GUEST" env --chdir "$6" "${@:8}" < /dev/null ;;

'limactl list --format {{.Status}} boredmesh') cat "$vm" ;;
'limactl list --format {{(index .Config.PortForwards 0).HostIP}} boredmesh')
    yq '.portForwards[0].hostIP' "$vm.yaml"
    ;;
'limactl create --tty=false --name boredmesh --memory '*' --cpus 8 ./lima.yaml')
    [ ! -e "$vm" ] && yq ".memory = $6" lima.yaml > "$vm.yaml" && echo Stopped > "$vm"
    ;;
'limactl edit --tty=false --memory '*' boredmesh') is Stopped && yq -i ".memory = $4" "$vm.yaml" ;;
'limactl edit --tty=false --set '*' boredmesh') is Stopped && yq -i "$4" "$vm.yaml" ;;
'limactl start --tty=false boredmesh')
    is Running || { is Stopped && "$GUEST" sh -c "$(yq '.provision[].script' "$vm.yaml")" \
        < /dev/null && echo Running > "$vm"; }
    ;;
'limactl stop boredmesh') is Running && echo Stopped > "$vm" ;;
'limactl shell boredmesh sudo '*) is Running && exec "$GUEST" env SUDO_USER=zoe "${@:4}" ;;
'launchctl bootstrap gui/501 '*) [ ! -e "$MOCK/agent" ] && cp "$3" "$MOCK/agent" ;;
'launchctl print gui/501/'* | 'launchctl kickstart -k gui/501/'*) [ -e "$MOCK/agent" ] ;;
'launchctl bootout gui/501/org.boredmesh.agent') rm "$MOCK/agent" ;;
'id -u') echo 501 ;;
'sysctl -n hw.ncpu') echo 8 ;;
'sysctl -n hw.memsize') echo $((16 << 30)) ;;
'scutil --get LocalHostName') printf 'Zoes-MacBook-%050d\n' 2 ;;
'ps -A -ww -o %cpu= -o comm=')
    printf '%s\n' '290.5 /Applications/A Game' '  6.0 /sbin/launchd' ' 40.0 /opt/bin/limactl' \
        '400.0 /System/Library/Frameworks/com.apple.Virtualization.VirtualMachine'
    ;;
'ioreg -r -c IOHIDSystem -d 1') echo '      "HIDIdleTime" = 12345678901' ;;
'pmset -g batt') cat "$MOCK/power" ;;
'route -n get default') echo '  interface: utun3' ;;
'ipconfig getifaddr '*) [ "$2" = en1 ] && echo 192.168.1.5 ;;
'sleep '*) exec /bin/sleep 0.1 ;;
*) echo "There is no mock for: $call" >&2 && exit 255 ;;
esac
