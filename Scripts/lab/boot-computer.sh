#!/bin/bash
# Boots systemd on a copy-on-write view of this machine's programs. systemd.py runs it as the
# first process of new PID, mount, network, UTS, IPC and cgroup namespaces. A second boot in the same
# directory finds the files of the first.
#
# usage: [MEMORY_CGROUP=PATH] boot-computer.sh DIRECTORY NAME HF_ENDPOINT [SHARED_DIRECTORY...]
set -euo pipefail
[ $$ = 1 ] || { echo "This script runs only in a new PID namespace." >&2; exit 64; }
place=$1 name=$2 hub=$3
shift 3
root=$place/root
umask 022
mkdir -p "$root"
mount --bind "$root" "$root"
cd "$root"
mkdir -p dev proc sys run tmp root home old var/{tmp,log/apt,cache/apt,lib/apt/lists}
chmod 1777 tmp var/tmp
ln -sfn ../run var/run
for folder in bin sbin lib lib64; do ln -sfn "usr/$folder" "$folder"; done
for folder in usr etc var/lib/dpkg; do
    mkdir -p "$folder" "$place"/{upper,overlay}/"$folder"
    mount -t overlay overlay "$folder" \
        -o "lowerdir=/$folder,upperdir=$place/upper/$folder,workdir=$place/overlay/$folder"
done
for folder in "$@"; do
    mkdir -p "./$folder"
    mount --bind -o ro "$folder" "./$folder"
done

# The kernel is shared, so its settings are read-only, and there are no real devices.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
# Programs look for a limit of cgroup v1 here.
[ -z "${MEMORY_CGROUP:-}" ] || mount -o bind,ro,X-mount.mkdir "$MEMORY_CGROUP" sys/fs/cgroup/memory
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/{null,zero,full,random,urandom,tty} dev
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
pivot_root . old
umount --lazy /old
# systemd mounts a service's credentials from another namespace.
mount --make-shared /run

boot() { exec env -i container=household /lib/systemd/systemd --unit=multi-user.target; }
[ ! -d ~owner ] || boot

# None of this machine's own services, mounts and settings may start in the computer.
rm -rf /etc/systemd/system* /lib/systemd/system/*.wants /lib/systemd/system-generators \
    /usr/local/lib/systemd /usr/local/bin/bored /etc/{fstab,machine-id,environment,resolv.conf} \
    /usr/sbin/policy-rc.d /etc/apt/sources.list* /etc/bored
mkdir -p /etc/systemd/{system/sysinit.target.wants,system.conf.d}
ln -s /lib/systemd/system/systemd-journald.service /etc/systemd/system/sysinit.target.wants
# Without an ID, systemd would take this for a first boot and enable every installed service.
tr -d - < /proc/sys/kernel/random/uuid > /etc/machine-id
echo "$name" > /etc/hostname
echo "127.0.0.1 localhost $name" > /etc/hosts
printf '[Manager]\nDefaultEnvironment=HF_ENDPOINT=%s\n' "$hub" > /etc/systemd/system.conf.d/hub.conf
for user in owner visitor; do useradd --create-home --no-log-init $user; done
printf 'Defaults env_keep += HF_ENDPOINT\nowner ALL=(ALL) NOPASSWD: ALL\n' > /etc/sudoers.d/owner
boot
