#!/bin/bash
# Installs Ollama from conda-forge in .build/ollama, unless this version is there already.
exec "$(dirname "$0")/conda.sh" ollama 'ollama=0.24.0=cpu*'
