#!/bin/bash
# Stands in for swiftc in make's debug build, so that compiling file by file leaves no stale code.
#
# usage: SWIFT_EXEC=$PWD/Scripts/setup/incremental-swiftc.sh swift build
#
# The compiler recompiles the files that name a changed type, but misses some that depend only on
# its size, such as one that measures a struct around it. So if any declaration has changed, in
# this module or in one that it imports, the files that the compiler left alone are compiled too.
# A .swiftmodule file holds a module's declarations, and is rewritten only when they change.
set -euo pipefail
shopt -s nullglob

previous='' directory='' module='' whole=()
for argument in "$@"; do
    case $previous in
    -output-file-map) directory=${argument%/*} ;;
    -emit-module-path) module=$argument ;;
    esac
    previous=$argument
    # The compiler would remark on this option for each module that it compiles as a whole.
    [ "$argument" = -incremental ] || whole+=("$argument")
done
[[ " $* " != *" -whole-module-optimization "* ]] || exec swiftc "${whole[@]}"
[[ $directory && $module ]] || exec swiftc "$@"

declarations_changed() {
    local inputs other
    inputs=$(cat "$directory"/*.emit-module.d < /dev/null)
    for other in "${module%/*}"/*.swiftmodule; do
        [[ $other == "$module" || $inputs == *"/${other##*/}"* ]] || continue
        [[ ! $other -nt $directory/finished ]] || return 0
    done
    return 1
}

touch "$directory/started"
swiftc "$@"
if declarations_changed; then
    stale=()
    # An object with unchanged code keeps its time, but the .d file beside it is always rewritten.
    for object in "$directory"/*.swift.o; do
        [[ ${object%.swift.o}.d -nt $directory/started ]] || stale+=("$object")
    done
    if [ ${#stale[@]} -gt 0 ]; then
        rm "${stale[@]}"
        swiftc "$@"
    fi
fi
touch "$directory/finished"
