#!/bin/bash
# Checks the project's Python by ruff, and the types of what is no test by mypy. Files that are older
# than these checks stay as they are.
#
# usage: Scripts/checks/check-python.sh [ENVIRONMENT]   a virtual environment (.build/python)
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=${1:-.build/python}/bin

older='^(Training/|Tests/Vectors/(chat-templates|element-types|fields|gossip|identity|older-vocabularies)'
older+='|Tests/Vectors/(kademlia_pieces|pipelines|sampling|tekken|tokenizer|tokenizer-files|tokenizer-patterns)\.py'
older+='|Tests/Vectors/unigrams'
older+='|Scripts/\w+/(boredwire|compare-llama|exact_1|lookup_capture|measure-drafts)'
older+='|Scripts/\w+/(measure-serving|measure-turns|protocol_vectors|reference_models|visitor)'
older+='|Scripts/measure/test-(equality|namespaces|reclaim|recovery))'
mapfile -t files < <(git ls-files '*.py' | grep -Ev "$older")
mapfile -t programs < <(printf '%s\n' "${files[@]}" | grep -v '^Tests/')

"$tools/ruff" check --quiet --config 'src = ["Tests/Clients"]' --config 'line-length = 100' "${files[@]}"
MYPYPATH=Tests/Clients "$tools/mypy" --strict --no-error-summary "${programs[@]}"
echo "Python: ${#files[@]} files, nothing to say"
