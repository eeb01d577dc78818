#!/bin/bash
# Sets up the sandbox for WebAssembly jobs in .build/jobs: the bored-sandbox program, and Wasmtime's
# library from its makers' Python wheel. `make jobs` runs it.
#
# usage: [JOBS_RUNTIME=DIRECTORY CROSS_CC=COMMAND] Scripts/setup/jobs.sh [CPU]
#        (all three for a release)
set -euo pipefail
cd "$(dirname "$0")/../.."

# A new version has to pass SandboxTests, and to match Sources/Programs/bored-sandbox/wasmtime.h.
version=51.0.0
cpu=${1:-$(uname -m)}
case $cpu in
x86_64) hash=cb4a48bae3de3c0ca99a67e05debbe4bfe48bea7f25ac71ee42fb3fd681ef93c ;;
aarch64) hash=4c1ea115c98b1b0fe6dca5f7feb72691ec570fd153a6f9402920233118cacadb ;;
*) echo "Jobs need an x86-64 or arm64 computer." >&2 && exit 1 ;;
esac

place=${JOBS_RUNTIME:-.build/jobs}
sources=Sources/Programs/bored-sandbox
mkdir -p $place
exec 9> $place/lock
flock 9
work=$(mktemp -d $place/new.XXXXXX)
trap 'rm -rf "$work"' EXIT

# Installs a Debian package if a command fails, or says how to.
need() {
    "${@:2}" > /dev/null 2>&1 || Scripts/setup/need.sh "$1"
}

if [ "$(cat $place/wasmtime-version 2> /dev/null)" != $version ] || [ ! -e $place/libwasmtime.so ]
then
    need python3-pip python3 -m pip --version
    echo "wasmtime==$version --hash=sha256:$hash" > "$work/requirements.txt"
    python3 -m pip download --quiet --disable-pip-version-check --no-deps --only-binary :all: \
        --platform={manylinux1,manylinux2014,manylinux_2_28}_"$cpu" \
        --require-hashes --requirement "$work/requirements.txt" --dest "$work"
    python3 -m zipfile --extract "$work"/*.whl "$work"
    mv "$work"/wasmtime-*.dist-info/licenses/LICENSE $place/LICENSE.wasmtime
    mv "$work"/wasmtime/linux-*/_libwasmtime.so $place/libwasmtime.so
    echo $version > $place/wasmtime-version
fi

digest=$(cat Scripts/setup/jobs.sh $sources/* | sha256sum)
if [ "$(cat $place/sources-digest 2> /dev/null)" != "$digest" ] || [ ! -e $place/bored-sandbox ]
then
    if [ -z "${CROSS_CC:-}" ]; then
        need gcc command -v cc
        need libseccomp-dev cc -E -include seccomp.h -x c /dev/null
    fi
    ${CROSS_CC:-cc} -O2 -Wall -Wextra -D_GNU_SOURCE -D_FORTIFY_SOURCE=2 -fstack-protector-strong \
        -fPIE -pie -Wl,-z,relro,-z,now -s $sources/*.c -o "$work/bored-sandbox" -lseccomp -ldl
    mv "$work/bored-sandbox" $place
    echo "$digest" > $place/sources-digest
    echo "The job sandbox is in $place, with Wasmtime $version."
fi
