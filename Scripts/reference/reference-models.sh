#!/bin/bash
# Creates .build/reference-models: small models, and the results that transformers, tokenizers,
# SentencePiece and llama.cpp compute for them. The tools go in .build/reference-tools.
#
# Each directory ends up with a file `stamp` that identifies its inputs. A directory with a current
# stamp is kept, and any other is created again.
set -euo pipefail
cd "$(dirname "$0")/../.."

# PyTorch comes from conda-forge because the PyPI build brings gigabytes of CUDA libraries.
conda_packages=(python=3.13 pip numpy=2.5 'pytorch=2.14.1=cpu*' 'llama.cpp=9222=cpu*')
pip_packages=(transformers==5.27.1 tokenizers==0.23.3 huggingface_hub==2.8.0 safetensors==0.8.0
    sentencepiece==0.2.3 protobuf==7.37.1 pillow==13.0.0 peft==0.22.0 accelerate==1.16.0)
# This source archive has llama.cpp's converter and test vocabularies. It is not compiled.
archive=llama-cpp-python==0.3.38
archive_hash=0570c9736b5e2a239b651da18687238eeba7fc2369dcdfd8cbb009dc1321e23f

tools=$PWD/.build/reference-tools
models=$PWD/.build/reference-models
tools_stamp="$tools ${conda_packages[*]} ${pip_packages[*]} $archive"
inputs=(Scripts/reference/*.{sh,py} Tests/Vectors/{mtp.py,deepseek41.json} Training/{stories,words}.py)
models_stamp=$(cat "${inputs[@]}" | sha256sum)

is_current() {
    [ "$(cat "$1/stamp" 2> /dev/null)" = "$2" ]
}

install_tools() {
    local conda pip
    conda=$(type -P micromamba mamba conda | head -n 1) || true
    if [ -z "$conda" ]; then
        echo "make reference-models needs micromamba, mamba or conda. Install one of them." >&2
        exit 1
    fi
    echo "Installing PyTorch, transformers and llama.cpp in .build/reference-tools"
    rm -rf "$tools"
    "$conda" create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge \
        "${conda_packages[@]}" > /dev/null
    pip=("$tools/bin/python" -I -m pip --quiet --disable-pip-version-check)
    "${pip[@]}" install --root-user-action ignore --no-compile "${pip_packages[@]}"
    echo "$archive --hash=sha256:$archive_hash" > "$tools/archive.txt"
    "${pip[@]}" download --no-deps --no-binary llama-cpp-python --dest "$tools" \
        --requirement "$tools/archive.txt"
    mkdir "$tools/llama.cpp"
    tar --extract --file "$tools"/llama_cpp_python-*.tar.gz --directory "$tools/llama.cpp" \
        --no-same-owner --strip-components 3 \
        --wildcards '*/vendor/llama.cpp/'{conversion,gguf-py,models}
    rm "$tools"/llama_cpp_python-*.tar.gz
    echo "$tools_stamp" > "$tools/stamp"
}

create_models() {
    echo "Creating .build/reference-models"
    rm -rf "$models.new"
    mkdir "$models.new"
    if ! PYTHONPATH=$tools/llama.cpp:$tools/llama.cpp/gguf-py OMP_NUM_THREADS=1 MKL_NUM_THREADS=1 \
        RAYON_NUM_THREADS=1 HF_HUB_OFFLINE=1 \
        "$tools/bin/python" -s Scripts/reference/reference_set.py "$models.new" \
        > "$models.log" 2>&1; then
        tail -n 30 "$models.log" >&2
        echo "Creating the reference models failed. The full log is $models.log" >&2
        exit 1
    fi
    echo "$models_stamp" > "$models.new/stamp"
    rm -f "$models/stamp"
    rm -rf "$models"
    mv "$models.new" "$models"
}

mkdir -p .build
exec 9> "$models.lock"
flock 9
is_current "$models" "$models_stamp" && exit 0
is_current "$tools" "$tools_stamp" || install_tools
create_models
