#!/usr/bin/env python3
"""Writes request-fields.json: the names of the fields that other servers' requests may have.

    request_fields.py OPENAI ANTHROPIC OLLAMA VLLM LLAMA_CPP > request-fields.json

The arguments are the directories of the Python packages `openai`, `anthropic` and `vllm`, and of
Ollama's and llama.cpp's sources. Nothing in them is run.
"""

import ast
import json
import re
import sys
from pathlib import Path

CHAT, TEXT, RESPONSES = "/v1/chat/completions", "/v1/completions", "/v1/responses"
MESSAGES, EMBEDDINGS, RERANK = "/v1/messages", "/v1/embeddings", "/v1/rerank"
Schemas = dict[str, set[str]]


def python_fields(paths: list[Path], pattern: str, prefix: str = "") -> set[str]:
    """The annotated attributes of the classes whose names match, and of their bases there."""
    classes = {
        node.name: node for path in paths for node in ast.parse(path.read_text()).body
        if isinstance(node, ast.ClassDef)
    }  # fmt: skip
    pending = [name for name in classes if re.fullmatch(pattern, name)]
    assert pending, f"no class matches {pattern}"
    names: set[str] = set()
    while pending:
        node = classes[pending.pop()]
        pending += [ast.unparse(base) for base in node.bases if ast.unparse(base) in classes]
        names |= {ast.unparse(line.target) for line in node.body if isinstance(line, ast.AnnAssign)}
    return {prefix + name for name in names if not name.startswith("_")}


def nested(outer: set[str], *members: set[str]) -> set[str]:
    """Replaces the names of objects with those of their members."""
    inner = set().union(*members)
    return outer - {name.split(".")[0] for name in inner} | inner


def openai(root: Path) -> Schemas:
    def read(file: str, pattern: str = r"\w+Params(Base|Streaming)?", prefix: str = "") -> set[str]:
        return python_fields([root / "types" / f"{file}.py"], pattern, prefix)

    stream = read("chat/chat_completion_stream_options_param", r"\w+Param", "stream_options.")
    chat, responses = "chat/completion_create_params", "responses/response_create_params"
    settings = [
        read("shared_params/reasoning", "Reasoning", "reasoning."),
        read("responses/response_text_config_param", r"\w+Param", "text."),
    ]
    return {
        CHAT: nested(read(chat), stream, read(chat, "PromptCacheOptions", "prompt_cache_options.")),
        TEXT: nested(read("completion_create_params"), stream),
        RESPONSES: nested(
            read(responses), *settings, read(responses, "StreamOptions", "stream_options."),
            read(responses, "PromptCacheOptions", "prompt_cache_options.")),
        RESPONSES + "/input_tokens": nested(read("responses/input_token_count_params"), *settings),
        EMBEDDINGS: read("embedding_create_params"),
    }  # fmt: skip


def anthropic(root: Path) -> Schemas:
    beta = root / "types/beta"
    settings = [
        python_fields(list(beta.glob("beta_thinking_config_*_param.py")), r"\w+", "thinking."),
        python_fields([beta / "beta_output_config_param.py"], r"\w+", "output_config."),
    ]
    files = {MESSAGES: "create", MESSAGES + "/count_tokens": "count_tokens"}
    return {
        route: nested(python_fields([beta / f"message_{file}_params.py"], r"\w+Params\w*"), *settings)
        for route, file in files.items()
    }


def ollama(root: Path) -> Schemas:
    source = (root / "api/types.go").read_text()

    def read(name: str, prefix: str = "") -> set[str]:
        body = source.split(f"\ntype {name} struct {{")[1].split("\n}")[0]
        return {prefix + field for field in re.findall(r'json:"(\w+)', body)}

    options = read("Options", "options.") | read("Runner", "options.")
    return {
        "/api/chat": nested(read("ChatRequest"), options),
        "/api/generate": nested(read("GenerateRequest"), options),
        "/api/embed": read("EmbedRequest"), "/api/embeddings": read("EmbeddingRequest"),
        "/api/show": read("ShowRequest"), "/api/pull": read("PullRequest"),
    }  # fmt: skip


def vllm(root: Path) -> Schemas:
    def read(directory: str, pattern: str, prefix: str = "") -> set[str]:
        directories = ["pooling/base", directory]
        paths = [root / "entrypoints" / each / "protocol.py" for each in directories]
        return python_fields(paths, pattern, prefix)

    stream = read("generate/base", "StreamOptions", "stream_options.")
    outputs = python_fields(
        [root / "sampling_params.py"], "StructuredOutputsParams", "structured_outputs.")
    # The members of these objects are OpenAI's and Anthropic's.
    shared = {"reasoning", "text", "prompt_cache_options", "thinking", "output_config"}
    return {
        CHAT: nested(read("openai/chat_completion", "ChatCompletionRequest"), stream, outputs),
        TEXT: nested(read("openai/completion", "CompletionRequest"), stream, outputs),
        RESPONSES: nested(read("openai/responses", "ResponsesRequest"), outputs) - shared,
        MESSAGES: read("anthropic", "AnthropicMessagesRequest") - shared,
        MESSAGES + "/count_tokens": read("anthropic", "AnthropicCountTokensRequest") - shared,
        EMBEDDINGS: read("pooling/embed", "Embedding(Completion|Chat)Request"),
        RERANK: read("pooling/scoring", "RerankRequest"),
        "/tokenize": read("serve/tokenize", r"Tokenize\w+Request"),
        "/detokenize": read("serve/tokenize", "DetokenizeRequest"),
    }  # fmt: skip


def llama_cpp(root: Path) -> Schemas:
    source = "".join(path.read_text() for path in (root / "tools/server").glob("server-*.cpp"))
    source = re.sub(r"^#if 0.*?^#endif", "", source, flags=re.DOTALL | re.MULTILINE)
    source = re.sub(r"^ *//.*", "", source, flags=re.MULTILINE)

    def read(start: str) -> set[str]:
        """The keys that are looked up in a request, in the function or lambda that starts so."""
        found = re.search(rf"^( *)[^\n]*{start}(.*?)^\1}}", source, re.DOTALL | re.MULTILINE)
        assert found, start
        lookup = r"json_value\((?:body|data|request)\w*, *|(?:body|data)\.(?:contains|at|count)\("
        return set(re.findall(rf'(?:{lookup}|add\(\(new field_\w+\(|add_alias\()"(\w+)"', found[2]))

    common = read(r"> make_llama_cmpl_schema\(") | {"id_slot", "model"}
    common = nested(common, {"stream_options.include_usage"})
    return {
        CHAT: common | read(r"json oaicompat_chat_params_parse\("),
        TEXT: common | {"prompt"},
        "/completion": common | {"prompt"},
        "/infill": common | read("this->post_infill ="),
        RESPONSES: common | read(r"json server_chat_convert_responses_to_chatcmpl\(")
        - {"reasoning", "text"},
        MESSAGES: read(r"json server_chat_convert_anthropic_to_oai\(")
        - {"thinking", "output_config"},
        EMBEDDINGS: read(r"::handle_embeddings_impl\("),
        RERANK: read("this->post_rerank =") | read(r"json format_response_rerank\("),
        "/tokenize": read("this->post_tokenize ="),
        "/detokenize": read("this->post_detokenize ="),
    }  # fmt: skip


def main() -> None:
    readers = [openai, anthropic, ollama, vllm, llama_cpp]
    if len(sys.argv) != 1 + len(readers):
        sys.exit(__doc__)
    rows = [
        json.dumps({"server": read.__name__, "route": route, "fields": " ".join(sorted(names))})
        for read, root in zip(readers, sys.argv[1:], strict=True)
        for route, names in read(Path(root)).items()
    ]
    print("[\n" + ",\n".join(rows) + "\n]")


if __name__ == "__main__":
    main()
