#!/bin/bash
# Installs the offline GPU compilers: clang and Intel's ocloc from Debian, and NVIDIA's ptxas from
# its Python package, in .build/ptxas.
set -euo pipefail
cd "$(dirname "$0")/../.."
package=nvidia-cuda-nvcc-cu12==12.9.86
place=.build/ptxas

Scripts/setup/need.sh clang-15 libclc-15 intel-opencl-icd python3-venv
[ "$(cat "$place/stamp" 2> /dev/null)" != "$package" ] || exit 0
python3 -m venv --clear "$place"
"$place/bin/pip" install --quiet --disable-pip-version-check "$package"
ln -sr "$place"/lib/*/site-packages/nvidia/cuda_nvcc/bin/ptxas "$place/ptxas"
echo "$package" > "$place/stamp"
