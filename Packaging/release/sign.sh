#!/bin/bash
# Completes a release's directory with its installer, public key, checksums and signature.
#
# usage: [RELEASE_URL=URL] Packaging/release/sign.sh DIRECTORY SECRET_KEY
set -euo pipefail
export LC_ALL=C
packaging=$(realpath "$(dirname "$0")/..")
key=$(realpath "$2")
cd "$1"

rm -f minisign.pub SHA256SUMS SHA256SUMS.minisig
minisign -R -s "$key" -p minisign.pub > /dev/null
hashes=$(sha256sum bored-linux-*.tar.gz | cut -d ' ' -f 1 | xargs)
url=${RELEASE_URL:-}
script=$(cat "$packaging/install.sh")
script=${script/"public_key=''"/"public_key='$(sed -n 2p minisign.pub)'"}
script=${script/"known_hashes=''"/"known_hashes='$hashes'"}
echo "${script/"location=''"/"location=${url@Q}"}" > install.sh
chmod 755 install.sh

sums=$(sha256sum -- *)
echo "$sums" > SHA256SUMS
read -r version _ < <("$packaging/version.sh")
minisign -S -s "$key" -m SHA256SUMS -t "BoredMesh $version" > /dev/null
