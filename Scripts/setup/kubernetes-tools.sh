#!/bin/bash
# Installs the Kubernetes API server, etcd, kubectl and Helm from conda-forge in .build/kubernetes,
# unless these versions are there already.
set -euo pipefail
cd "$(dirname "$0")/../.."

packages=(kubernetes-server=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16)
tools=$PWD/.build/kubernetes
stamp="$tools ${packages[*]}"

mkdir -p .build
exec 9> "$tools.lock"
flock 9
[ "$(cat "$tools/stamp" 2> /dev/null)" != "$stamp" ] || exit 0
conda=$(type -P micromamba mamba conda | head -n 1) || true
if [ -z "$conda" ]; then
    echo "make kubernetes needs micromamba, mamba or conda. Install one of them." >&2
    exit 1
fi
echo "Installing kube-apiserver, etcd, kubectl and Helm in .build/kubernetes"
rm -rf "$tools"
"$conda" create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge \
    "${packages[@]}" > /dev/null
echo "$stamp" > "$tools/stamp"
