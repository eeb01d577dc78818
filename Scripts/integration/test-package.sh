#!/bin/bash
# Installs a package in new, minimal Debian systems, and checks that it runs there. Needs root and
# debootstrap. `make test-package` runs it.
#
# usage: [MIRROR=URL] Scripts/integration/test-package.sh PACKAGE [RELEASE...]
#        The default releases are bookworm and trixie.
set -euo pipefail

package=$(realpath "$1")
shift
[ $# -gt 0 ] || set -- bookworm trixie
[ "$(id -u)" = 0 ] && command -v debootstrap > /dev/null \
    || { echo "Run this as root, after: apt-get install debootstrap" >&2; exit 1; }
# The mirror that this machine's apt uses. If there is none, debootstrap picks its own.
mirror=${MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' \
    | sed -n 1p)}
work=$(mktemp -d /tmp/bored-roots.XXXXXX)
trap 'rm -rf --one-file-system "$work"' EXIT

# Runs in the new system, with loopback as its only network.
cat > "$work/smoke" << 'END'
set -euo pipefail
export BORED_DATA=/tmp/data
[[ $(bored prompt "What is a mesh?" --alone --seed 7) == "A mesh is a group of computers"* ]]
bored node --listen 127.0.0.1:7777 --run always --no-port-mapping 2> /tmp/node.log &
bored serve 2> /tmp/serve.log &
trap 'kill $(jobs -p); wait' EXIT
get() { curl --silent --show-error --fail --retry 20 --retry-delay 1 --retry-connrefused "$@"; }
reply=$(get http://127.0.0.1:7777/v1/chat/completions \
    --json '{"seed": 7, "messages": [{"role": "user", "content": "What is a mesh?"}]}')
[[ $reply == *"A mesh is a group of computers"* ]]
[[ $(get http://127.0.0.1:7777/page/markdown-it.js) == *linkify* ]]
# The node may still be loading its layers. The caller's timeout ends the wait.
until bored health > /dev/null; do sleep 1; done
END

for release in "$@"; do
    root=$work/$release
    {
        debootstrap --variant=minbase --include=curl "$release" "$root" $mirror
        cp "$package" "$root/tmp/bored.deb"
        cp "$work/smoke" "$root/tmp/smoke"
        # The services must not start outside the test's network.
        printf '#!/bin/sh\nexit 101\n' | install -m 755 /dev/stdin "$root/usr/sbin/policy-rc.d"
        DEBIAN_FRONTEND=noninteractive chroot "$root" apt-get install --yes \
            --no-install-recommends systemd-standalone-sysusers /tmp/bored.deb
        timeout 120 unshare --net --mount --pid --kill-child sh -ec \
            'ip link set lo up; mount -t proc proc "$1/proc"; exec chroot "$1" bash -x /tmp/smoke' \
            sh "$root"
    } > "$work/log" 2>&1 &
    if wait $!; then
        echo "$release: the package installs, answers a prompt and serves the web UI"
    else
        tail -n 30 "$work/log" >&2
        echo "$release: the package does not work" >&2
        exit 1
    fi
done
