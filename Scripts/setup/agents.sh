#!/bin/bash
# Installs the latest Claude Code, Codex and aider in .build/agents, from their makers' wheels.
set -euo pipefail
cd "$(dirname "$0")/../.."
place=.build/agents
# Once a day is new enough.
[ -z "$(find "$place/made" -mtime -1 2> /dev/null)" ] || exit 0
python=python3
# A later Python would get an obsolete aider.
if ! python3 -c 'import ensurepip, sys; sys.exit(sys.version_info >= (3, 13))' 2> /dev/null; then
    Scripts/setup/conda.sh agents-python python=3.12
    python=.build/agents-python/bin/python
fi
"$python" -m venv "$place"
install=("$place/bin/pip" install --quiet --disable-pip-version-check --no-compile --upgrade
    --no-warn-conflicts)
"${install[@]}" aider-chat
"${install[@]}" --no-deps claude-agent-sdk openai-codex-cli-bin
ln -sfr "$place"/lib/*/site-packages/{claude_agent_sdk/_bundled/claude,codex_cli_bin/bin/codex} \
    "$place/bin"
touch "$place/made"
