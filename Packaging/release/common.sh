# What the release scripts share.
# shellcheck shell=bash disable=SC2034

shopt -s inherit_errexit
# The output must not depend on who builds it.
export LC_ALL=C TZ=UTC
umask 022

fail() {
    echo "$1" >&2
    exit 1
}

# Sets the names that other tools have for one of Debian's architectures.
select_architecture() {
    architecture=$1
    case $1 in
    amd64) cpu=x86_64 conda_platform=linux-64 ;;
    arm64) cpu=aarch64 conda_platform=linux-aarch64 ;;
    *) fail "A release can be built for amd64 and arm64, but not for $1." ;;
    esac
    triple=$cpu-unknown-linux-gnu
}

scripts=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
hardening="-fPIE -fstack-protector-strong -D_FORTIFY_SOURCE=2"
command -v swift > /dev/null || fail "Install Swift 6.3 from https://swift.org/install"
toolchain=$(swift -print-target-info | sed -n 's|.*"runtimeResourcePath": "\(.*\)/lib/swift".*|\1|p')
conda=$(type -P micromamba || type -P mamba || type -P conda) \
    || fail "A release needs micromamba, mamba or conda, for glibc 2.28. Install one of them."
