# The VM for BoredMesh on a Mac. setup-macos.sh creates it, sets its memory and cores, and installs
# the package. It mounts none of the Mac's files.
minimumLimaVersion: 2.0.0
base:
- template:_images/debian-13
vmType: vz
containerd:
  system: false
  user: false

portForwards:
# The node. This rule has to be first: setup-macos.sh offers to change its hostIP to 0.0.0.0.
- guestPort: 7777
  proto: udp
  hostIP: 127.0.0.1
# The web UI and the APIs.
- guestPort: 7777
  proto: tcp
  hostIP: 127.0.0.1
- guestIP: 0.0.0.0
  guestIPMustBeZero: false
  proto: any
  ignore: true

provision:
# Lima's guest agent, which runs as root, delivers forwarded datagrams from a loopback address. The
# node would take every sender for its owner, and serve it even while paused. So these datagrams get
# an unused private source address, and the node does not start without that.
- mode: system
  script: |
    #!/bin/sh
    set -eu
    if ! command -v nft > /dev/null; then
        apt-get -qq update
        DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=300 install nftables
    fi
    ipv4=192.168.5.254 ipv6=fd62:6f72:6564::1
    write() { mkdir -p "${1%/*}" && cat > "$1.new" && mv "$1.new" "$1"; }
    write /etc/bored-lima.nft << END
    table inet bored
    flush table inet bored
    table inet bored {
        chain forwarded {
            type nat hook postrouting priority srcnat
            oif lo meta skuid 0 udp dport 7777 snat ip to $ipv4
            oif lo meta skuid 0 udp dport 7777 snat ip6 to $ipv6
        }
    }
    END
    write /etc/systemd/system/bored-node.service.d/lima.conf << END
    [Service]
    ExecStartPre=+ip route replace local $ipv4 dev lo src 127.0.0.1
    ExecStartPre=+ip route replace local $ipv6 dev lo src ::1
    ExecStartPre=+nft --file /etc/bored-lima.nft
    END
    systemctl daemon-reload
