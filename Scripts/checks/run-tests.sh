#!/bin/bash
# Runs tests that are already built, and lists the slowest and the skipped ones.
#
# usage: Scripts/checks/run-tests.sh BIN [OPTION]...   (such as --filter; without any, all tests)
#
# Swift Testing has one thread for each core, and a test that waits for a process blocks its thread.
# So the tests run as several processes, scheduled by what they need. Those that only compute run
# one module at a time. Beside them, each suite with real processes takes one of a few slots.
set -euo pipefail
# Under a second name, the program survives a `make check` that links another meanwhile.
tests=$(realpath "$1")/bored-tests.$$
ln -f "${tests%.*}" "$tests" 2> /dev/null || cp "${tests%.*}" "$tests"
shift
slot_count=${BORED_TEST_SLOTS:-$((2 * $(nproc)))}
waiting='^(EndToEnd|Sandbox|Downloads|HTTP|Runtime|Networking|Gateway)Tests\b'
# These run before the others that wait, because their child processes need a whole core to meet a
# deadline. One compiles every OpenCL kernel into the driver's cache, and one runs the fuzzer.
computing='^EndToEndTests\.(DeviceLayer|Bench)Tests$'
# These take longest, so they start first.
long='\.(Device.*|Home|ManyHomes|NetworkSetup|Router|Trust.*)Tests$|^GatewayTests'
# A module or suite that takes this long has hung.
limit=20m
# Swift Testing would record a backtrace for every thrown error, even one that is caught at once.
# That takes a third of the simulator's time.
export SWT_SWIFT_ERROR_BACKTRACING_ENABLED=${SWT_SWIFT_ERROR_BACKTRACING_ENABLED:-0}
work=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null || true; wait; rm -r "$work" "$tests"' EXIT

# Runs the tests that the options select, and records the result under a name.
run() {
    local name=$1 TIMEFORMAT='%1R %1U %1S' status=0
    shift
    # A shell starts background jobs with SIGINT ignored, but some tests send it.
    { time env --default-signal=INT,QUIT timeout --foreground --verbose "$limit" "$tests" \
        --quiet --event-stream-version 0 --event-stream-output-path "$work/$name.events" "$@" \
        > "$work/$name.log" 2>&1 < /dev/null || status=$?; } 2> "$work/$name.time"
    if [ "$name" = selection ] && ! grep -qs '"testID"' "$work/$name.events"; then
        grep -v 'Test run\|^↳' "$work/$name.log" || true
        echo "No test matches: $*. A filter is a case-sensitive regular expression."
        exit 1
    elif [ $status != 0 ] || ! grep -Eq '"test(Ended|Skipped)"' "$work/$name.events"; then
        echo "$name" >> "$work/failed"
        cat "$work/$name.log"
        echo "FAILED: $name, with exit code $status"
    elif [ -n "${BORED_FIGURES:-}${BORED_TEST_OUTPUT:-}" ]; then
        cat "$work/$name.log"
    fi
}

# Runs the modules and suites that standard input names, at most $1 at a time.
run_all() {
    local name
    trap 'kill $(jobs -p) 2> /dev/null; exit 1' TERM
    while read -r name; do
        while [ "$(jobs -rp | wc -l)" -ge "$1" ]; do wait -n || true; done
        run "$name" --filter "^$name[./]" &
    done
    wait
}

if [ $# -gt 0 ]; then
    limit=0 run selection "$@"
else
    "$tests" --list-tests | sed -E 's/^(EndToEndTests\.[^/]*|[^.]*).*/\1/' | sort -u \
        > "$work/all"
    grep -Ev "$computing" "$work/all" > "$work/names"
    run_all 1 < <(grep -Ev "$waiting" "$work/names") &
    run_all 1 < <(grep -E "$computing" "$work/all") &
    wait $!
    run_all "$slot_count" < <(grep -E "$long" "$work/names" || true
        grep -E "$waiting" "$work/names" | grep -Ev "$long") &
    wait
    echo "The slowest tests took, in seconds (elapsed, CPU):"
    (cd "$work" && awk 'NF == 3 { printf "%8.1f %6.1f  %s\n", $1, $2 + $3, FILENAME }' ./*.time) \
        | sed 's|\./\(.*\)\.time$|\1|' | sort -rn | sed -n "${BORED_FIGURES:+p;d;}1,5p"
fi

status=0
[ ! -e "$work/failed" ] || status=1
if command -v python3 > /dev/null; then
    "$(dirname "$0")/list-skips.py" <(cat "$work"/*.events) || status=$?
fi
# The ID of a test, unlike that of a suite, ends with its place in a file.
count() { cat "$work"/*.events | grep "\"kind\":\"$1\"" | grep -c '"testID":"[^"]*\.swift:' || true; }
if [ -e "$work/failed" ]; then
    echo "Tests failed in: $(sort "$work/failed" | paste -sd ' ')"
elif [ "$(count testEnded)" = 0 ]; then
    echo "No test ran. To run one module's slow tests too, add TEST=. to make check."
    status=1
else
    echo "$(count testEnded) passed, 0 failed"
fi
exit $status
