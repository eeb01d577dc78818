#!/bin/bash
# Compiles the program for one architecture, and links it twice: DIRECTORY/bored needs nothing but
# glibc 2.28, and DIRECTORY/bored-static needs nothing at all. sysroot.sh fills DIRECTORY/sysroot.
#
# usage: Packaging/release/compile.sh amd64|arm64 DIRECTORY
set -euo pipefail
source "$(dirname "$0")/common.sh"
select_architecture "$1"
place=$(realpath "$2")
cd "$scripts/../.."

sysroot=$place/sysroot
debian=$sysroot/debian
runtime=$debian/usr/lib/swift_static
clang=("$toolchain/bin/clang" --target="$triple")
libraries=(-l{sodium,lz4,pcre2-8,utf8proc,event,sqlite3,natpmp,miniupnpc,jpeg,png16,webp,gif}
    -l{curl,ssl,crypto,z,zstd,qrencode,edit,tinfo,bsd,md})

# Compiles the functions that a glibc 2.MINOR lacks.
build_shims() {
    # shellcheck disable=SC2086
    "${clang[@]}" --sysroot="$debian" $hardening -O2 -Wall -Werror -DTARGET_GLIBC_MINOR="$1" \
        -c "$scripts/shims.c" -o "$place/shims-$1.o"
}

compile() {
    local options=() module flag
    # Empty descriptions keep SwiftPM from using those of this machine's libraries.
    mkdir -p "$place/pkgconfig"
    for module in libsodium liblz4 libpcre2-8 libevent sqlite3; do
        printf 'Name: %s\nVersion: 0\n' $module > "$place/pkgconfig/$module.pc"
    done
    for flag in -sdk "$debian" -resource-dir "$runtime" -use-ld=lld -file-prefix-map "$PWD=."; do
        options+=(-Xswiftc "$flag")
    done
    for flag in -DBORED_STATIC_LIBRARIES --embed-dir="$debian/usr/share" -ffile-prefix-map="$PWD=."
    do options+=(-Xcc "$flag"); done
    for flag in -L"$sysroot/archives" "${libraries[@]}" "$sysroot/archives/libstdc++.a" \
        "$place/shims-36.o"; do
        options+=(-Xlinker "$flag")
    done
    swift build -c release -debug-info-format none --static-swift-stdlib --product bored \
        --triple "$triple" --sdk "$debian" --scratch-path "$place/swift" \
        --pkg-config-path "$place/pkgconfig" "${options[@]}"
    sort "$place/swift/$triple/release/bored.product/Objects.LinkFileList" > "$place/objects"
}

# Links the objects with further options. Segments are aligned for pages of up to 64 KiB.
link() {
    "${clang[@]}" -fuse-ld=lld -static-libgcc -s "$runtime/linux/$cpu/swiftrt.o" "@$place/objects" \
        "$scripts/arguments.c" -L"$sysroot/archives" -L"$runtime/linux" "${libraries[@]}" \
        -lswift{Core,Glibc,Synchronization,SwiftOnoneSupport,_Builtin_float,_Concurrency} \
        -lswift_{StringProcessing,RegexParser} -ldispatch -lBlocksRuntime -lstdc++ \
        -Wl,--as-needed -lm -ldl -lpthread -lrt -Wl,--defsym,main=bored_main -T "$scripts/discard.ld" \
        -Wl,--gc-sections,--build-id=sha1,-z,relro,-z,now,-z,max-page-size=65536 "$@"
}

build_shims 28
build_shims 36
compile
link -o "$place/bored" -pie "$place/shims-28.o" \
    --sysroot="$sysroot/conda/$cpu-conda-linux-gnu/sysroot" \
    --gcc-install-dir="$(echo "$sysroot"/conda/lib/gcc/*/*)"
link -o "$place/bored-static" -static-pie "$place/shims-36.o" --sysroot="$debian"
