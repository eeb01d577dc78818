#!/bin/bash
# Checks the program against a second implementation, written in Python from Protocol.md and
# docs/specs alone.
#
# usage: Scripts/conformance/check-conformance.sh BORED    (after `make python`)
set -euo pipefail
bored=$(realpath "$1")
cd "$(dirname "$0")/../.."
python=(.build/python/bin/python -B)
work=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null || true; wait; rm -rf "$work"' EXIT

"${python[@]}" Scripts/conformance/exact_1.py | cmp - Tests/Vectors/exact-1.json
"${python[@]}" Scripts/conformance/exact_training.py | cmp - Tests/Vectors/training.json
"${python[@]}" Scripts/conformance/protocol_vectors.py | tee "$work/vectors"
if grep -q SKIPPED "$work/vectors"; then exit 1; fi
"${python[@]}" Tests/Vectors/gossip.py
"${python[@]}" Scripts/conformance/reproduce_vectors.py
"${python[@]}" Scripts/conformance/conformance_discovery.py
"${python[@]}" Scripts/conformance/conformance_fleets.py
"${python[@]}" Scripts/conformance/conformance_tasks.py
"${python[@]}" Scripts/conformance/conformance_orders.py
"${python[@]}" Scripts/conformance/conformance_backlogs.py
"${python[@]}" Scripts/conformance/conformance_verdicts.py

"$bored" node --listen 127.0.0.1:0 --data "$work/node" --swarm conformance --run always \
    --no-port-mapping --no-local-discovery > "$work/log" 2>&1 &
for _ in $(seq 300); do
    grep -q ' ready ' "$work/log" && break
    sleep 0.1
done
address=$("${python[@]}" -c 'import json, sys; print(json.load(sys.stdin)["address"])' \
    < "$work/node/node.json")
"${python[@]}" Scripts/conformance/visitor.py "$address" conformance | tee "$work/states"
grep -q boredling "$work/states"

"${python[@]}" Scripts/measure/test-recovery.py --binary "$bored" --runs 2 --how kill,term
