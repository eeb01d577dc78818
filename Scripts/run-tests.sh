#!/bin/bash
# Runs tests that are already built, and lists the skipped ones.
#
# usage: Scripts/run-tests.sh BIN [OPTION]...   (options such as --filter; without any, all tests)
#
# Swift Testing has one thread for each core, and a test that waits for a process blocks its thread.
# To keep the cores busy, two processes share those tests, and a third runs the ones that only
# compute, at a lower priority.
set -euo pipefail
computing='^(Sessions|Kademlia|Gossip|Placement|Pieces|Pipelines|MeshNode|Simulation|Tensors'
computing+='|Checkpoints|Transformers|Vision)Tests\.'
half='^EndToEndTests\.[A-O]'
tests=("$1/BoredMeshPackageTests.xctest" --testing-library swift-testing --quiet)
shift
events=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null || true; rm -r "$events"' EXIT
tests+=(--event-stream-version 0 --event-stream-output-path)

status=0
if [ $# -gt 0 ]; then
    "${tests[@]}" "$events/selected" "$@" || status=$?
else
    nice "${tests[@]}" "$events/computing" --filter "$computing" &
    first=$!
    # A shell starts background jobs with SIGINT ignored, but some tests send it.
    env --default-signal=INT,QUIT "${tests[@]}" "$events/half" --filter "$half" &
    "${tests[@]}" "$events/others" --skip "$computing|$half" || status=$?
    wait $! || status=$?
    wait $first || status=$?
fi
if command -v python3 > /dev/null; then
    "$(dirname "$0")/list-skips.py" <(cat "$events"/*) || status=$?
fi
exit $status
