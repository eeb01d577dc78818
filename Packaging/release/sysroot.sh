#!/bin/bash
# Assembles the headers and libraries from which a release is built for one architecture. Nothing
# is installed, and nothing comes from this machine but the compiler and its x86-64 runtime.
#
# usage: [MIRROR=URL SECURITY_MIRROR=URL] Packaging/release/sysroot.sh amd64|arm64 DIRECTORY
#
#   debian/     Debian 12's headers and libraries, with Swift's runtime
#   conda/      glibc 2.28 to link against, and a libstdc++ that works with it
#   archives/   the static libraries alone, so that the linker can't pick shared ones
#   licenses/   their copyright notices
#   sources/    the source code of those under the LGPL
#   inputs      the version of every package
set -euo pipefail
source "$(dirname "$0")/common.sh"
select_architecture "$1"
mkdir -p "$2"
cd "$2"

linked=(libsodium-dev liblz4-dev libpcre2-dev libutf8proc-dev libevent-dev libsqlite3-dev
    libnatpmp-dev libminiupnpc-dev libedit-dev libncurses-dev libbsd-dev libmd-dev
    libssl-dev zlib1g-dev libzstd-dev libjpeg62-turbo-dev libpng-dev libwebp-dev libgif-dev)
embedded=(ca-certificates libjs-markdown-it libjs-highlight.js libjs-katex)
# Some of these hold only the copyright notice of a package above.
others=(libc6 libc6-dev linux-libc-dev libcrypt-dev libgcc-12-dev libgcc-s1 gcc-12-base libtinfo6
    libnatpmp1 libminiupnpc17 libseccomp2 libseccomp-dev libqrencode-dev opencl-c-headers
    glibc-source)
conda_packages=("sysroot_$conda_platform=2.28" lib{stdcxx,gcc}"-devel_$conda_platform=15.2.0")

mirror() { apt-get indextargets --format '$(REPO_URI)' "Label: $1" | sed -n 1p; }

# Gives apt a state of its own, with this machine's mirrors and Debian's keys. A mirror that
# the user names may be a snapshot, whose lists have expired.
update_package_lists() {
    local main=${MIRROR:-$(mirror Debian)} security=${SECURITY_MIRROR:-$(mirror Debian-Security)}
    [ -n "$main" ] && [ -n "$security" ] \
        || fail "apt knows no Debian mirror. Run apt-get update, or set MIRROR and SECURITY_MIRROR."
    local keys='[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]'
    mkdir -p apt/{lists/partial,empty}
    {
        printf "%s $keys $main %s main\n" deb bookworm deb-src bookworm deb-src trixie
        printf "%s $keys $security %s-security main\n" deb bookworm deb-src trixie
        [ "$architecture" = amd64 ] || echo "deb $keys $main sid main"
    } > apt/sources.list
    printf 'Package: *\nPin: release n=sid\nPin-Priority: 1\n' > apt/preferences
    cat > apt/config << END
Dir::Etc { SourceList "$PWD/apt/sources.list"; SourceParts "$PWD/apt/empty"; };
Dir::Etc { Preferences "$PWD/apt/preferences"; PreferencesParts "$PWD/apt/empty"; };
Dir { State "$PWD/apt"; State::status "/dev/null"; Cache "$PWD/apt"; };
Dir::Cache::pkgcache "packages.bin";
#clear APT::Update;
APT { Architecture "$architecture"; Architectures "$architecture"; Sandbox::User "$(id -un)"; };
Acquire { Languages "none"; Check-Valid-Until "$([ -n "${MIRROR:-}" ] && echo no || echo yes)"; };
END
    apt=(apt-get -qq --config-file "$PWD/apt/config")
    "${apt[@]}" update --error-on=any
}

# Downloads packages, unless they are there already, and prints their paths.
download() {
    mkdir -p downloads
    (cd downloads && "${apt[@]}" download "$@")
    (cd apt/empty && "${apt[@]}" download --print-uris "$@") | awk '{ print "downloads/" $2 }' | sort
}

unpack_debian() {
    local package link
    for package in $packages; do dpkg-deb --extract "$package" debian; done
    find debian -type l -lname '/*' | while read -r link; do
        ln -sfnr "debian$(readlink "$link")" "$link"
    done
    for package in "${linked[@]}"; do
        dpkg-deb --fsys-tarfile "$(grep "/${package}_" <<< "$packages")" \
            | tar --extract --directory archives --wildcards '*.a' --transform 's|.*/||'
    done
    for package in "${linked[@]}" "${embedded[@]}" libqrencode-dev libc6 gcc-12-base; do
        cp "debian/usr/share/doc/$package/copyright" "licenses/${package%-dev}"
    done
    cp /usr/share/common-licenses/{Apache-2.0,GPL-3,LGPL-2.1,MPL-2.0} licenses
    cat debian/usr/share/ca-certificates/mozilla/*.crt > debian/usr/share/certificates.pem
    cp debian/usr/src/glibc/glibc-*.tar.xz sources
    (cd sources && "${apt[@]}" source --tar-only qrencode/bookworm > /dev/null)
}

install_conda() {
    "$conda" create --quiet --yes --prefix "$PWD/conda" --override-channels --channel conda-forge \
        "${conda_packages[@]}" > /dev/null
    cp "$(find conda -name libstdc++.a -print -quit)" archives
}

install_swift_runtime() {
    local runtime=debian/usr/lib/swift_static
    cp "$toolchain/share/swift/LICENSE.txt" licenses/swift
    if [ "$architecture" = amd64 ]; then
        cp -a "$toolchain/lib/swift_static" $runtime
    else
        dpkg-deb --fsys-tarfile "$swift_package" | tar --extract --directory debian/usr/lib \
            --wildcards '*/lib/swift_static' --transform 's|.*/lib/swift_static|swift_static|S'
        # These are another compiler's. Ours rebuilds them from the textual interfaces.
        find $runtime -type f -name '*.swiftmodule' -delete
    fi
    rm -rf $runtime/clang
    ln -s "$toolchain/lib/swift_static/clang" $runtime/clang
}

# Builds the static library whose source is in built/NAME. The other arguments are for CMake.
build_library() {
    local name=$1
    shift
    cmake -S "built/$name" -B "built/$name.out" -DCMAKE_BUILD_TYPE=MinSizeRel \
        -DCMAKE_SYSTEM_NAME=Linux -DCMAKE_SYSROOT="$PWD/debian" -DBUILD_SHARED_LIBS=OFF \
        -DCMAKE_C_COMPILER="$toolchain/bin/clang" -DCMAKE_C_COMPILER_TARGET="$triple" \
        -DCMAKE_C_FLAGS="$hardening -ffunction-sections -ffile-prefix-map=$PWD=." \
        -DCMAKE_EXE_LINKER_FLAGS=-fuse-ld=lld -DCMAKE_POLICY_DEFAULT_CMP0056=NEW \
        -DCMAKE_FIND_ROOT_PATH_MODE_{LIBRARY,INCLUDE}=ONLY "$@"
    cmake --build "built/$name.out"
    find "built/$name.out" -name "lib$name*.a" -exec cp {} "archives/lib$name.a" ';'
}

# Debian has no libqrencode.a, and its libcurl.a needs Kerberos, which has no static library.
build_missing_libraries() {
    tar --extract --file sources/qrencode_* --one-top-level=built/qrencode --strip-components 1
    build_library qrencode -DWITH_TOOLS=OFF -DWITHOUT_PNG=ON
    (cd built && "${apt[@]}" source curl && mv curl-*/ curl)
    build_library curl -DCMAKE_UNITY_BUILD=ON -DHTTP_ONLY=ON -DCURL_CA_{BUNDLE,PATH}=none \
        -D{CURL_USE_OPENSSL,OPENSSL_USE_STATIC_LIBS,CURL_DISABLE_OPENSSL_AUTO_LOAD_CONFIG}=ON \
        -DBUILD_{CURL_EXE,TESTING,EXAMPLES,LIBCURL_DOCS,MISC_DOCS}=OFF -DUSE_{NGHTTP2,LIBIDN2}=OFF \
        -DCURL_USE_{PKGCONFIG,LIBPSL,LIBSSH2}=OFF -DCURL_{ZLIB,BROTLI,ZSTD}=OFF
    cp -r built/curl/include/curl debian/usr/include
    cp built/curl/COPYING licenses/curl
}

update_package_lists
packages=$(download "${linked[@]}" "${embedded[@]}" "${others[@]}")
swift_package=
[ "$architecture" = amd64 ] || swift_package=$(download swiftlang/sid)
inputs=$(
    swift --version 2> /dev/null | sed -n 1p
    xargs basename -a <<< "$packages $swift_package"
    "${apt[@]}" source --print-uris curl | awk '$2 ~ /\.dsc$/ { print $2 }'
    printf '%s\n' "${conda_packages[@]}"
)
stamp=$(cat - "$scripts"/{common,sysroot}.sh <<< "$PWD $toolchain $inputs" | sha256sum)
[ "$(cat stamp 2> /dev/null)" != "$stamp" ] || exit 0

echo "Assembling the libraries for $architecture"
rm -rf stamp debian conda archives licenses sources built
mkdir archives licenses sources built
unpack_debian
install_conda
install_swift_runtime
# In the background, the first failure ends the function even though its result is tested.
build_missing_libraries > built/log 2>&1 &
wait $! || { tail -n 30 built/log >&2 && fail "A library did not build. See $PWD/built/log"; }
echo "$inputs" > inputs
echo "$stamp" > stamp
