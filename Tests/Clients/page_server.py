"""A mock API server on loopback that serves the web UI and canned responses."""

import http.server
import json
import mimetypes
import os
import re
import threading
import time
from typing import Any, ClassVar

JSON = dict[str, Any]

# As in page.c, these libraries come from system packages.
# `make deps` creates this file where the system has no markdown-it for browsers.
BUNDLE = os.path.join(os.path.dirname(__file__), "../../.build/web/markdown-it.js")
SYSTEM_MARKDOWN = "/usr/share/javascript/markdown-it/markdown-it.js"
LIBRARIES = {
    "markdown-it.js": BUNDLE if os.path.exists(BUNDLE) else SYSTEM_MARKDOWN,
    "highlight.js": "/usr/share/javascript/highlight.js/highlight.min.js",
    "katex.js": "/usr/share/javascript/katex/katex.js",
}

RAIN = """Warm air rises and **cools**. Its water becomes *drops*, which ~~fly~~ fall once they are heavy.

## From air to rain

1. Air takes up water.
2. It rises:
   - at mountains,
   - where the ground is warm.
3. Drops fall: `rain`.

| cloud | height | rain |
| --- | ---: | --- |
| stratus | 2 km | drizzle |
| cumulonimbus | 12 km | showers |

```python
def falls(drop, wind):
    # Heavier than what the air can lift
    return drop.mass * 9.81 > wind.lift
```

> More in [an atlas](https://example.org/atlas).

A drop falls at $v = \\sqrt{2 g h}$ at most.
"""

MARKS = """- [x] done
- [ ] open <b>stays text</b> <script>document.title = 'taken'</script>

[web](https://example.org) [bad](javascript:alert(1)) ![a cat](https://example.org/cat.png)

main.py costs $5 or $6

שלום, עולם.

$$
\\frac{a}{b}
= c
$$

---

1. one

   ```js
   let x = 1;
   ```
"""


def mesh(is_whole: bool) -> JSON:
    """Three models: one replicated (if `is_whole`), one with a single copy, one with missing layers."""
    models = []
    nodes: list[JSON] = [
        {"id": f"{number:08x}" * 8, "presence": "idle", "holdings": []} for number in range(4)
    ]
    nodes[3]["presence"] = "active"
    first = [(0, 0, 36), (1, 0, 20), (2, 18, 36)] if is_whole else [(0, 0, 20), (1, 0, 20)]
    shares: dict[str, tuple[int, list[tuple[int, int, int]]]] = {
        "qwen3-4b": (36, first),
        "boredling": (6, [(0, 0, 6), (1, 0, 4), (3, 0, 6)]),
        "llama-70b": (80, [(1, 0, 61), (2, 66, 80)]),
    }
    for index, (name, (layer_count, held)) in enumerate(shares.items()):
        digest = f"{index + 1:02x}" * 32
        holders = [0] * layer_count
        for node, start, end in held:
            nodes[node]["holdings"].append({"model": digest, "layers": [start, end]})
            if nodes[node]["presence"] == "idle":
                for layer in range(start, end):
                    holders[layer] += 1
        models.append({"name": name, "digest": digest, "holders": holders})
    command = "bored pull unsloth/Qwen3-4B-Instruct-2507-GGUF:Q4_K_M"
    fits = {
        "name": "Qwen3 4B",
        "byteCount": 2_500_000_000,
        "command": command,
        "about": "quick answers",
    }
    return {
        "nodeCount": 4, "idleCount": 3, "nodes": nodes, "models": models, "isAlone": False,
        "memoryMebibytes": 15900, "suggestions": [fits],
        "fleet": {"isPrivate": False, "omittedCount": 0, "computers": [], "models": []},
        "energy": {"tokensPerJoule": 0.412, "pricePerMillionTokens": 0.2023},
    }  # fmt: skip


def answer(question: str, seed: int) -> str:
    """A response that depends only on the prompt and the seed."""
    if "rain" in question:
        return RAIN
    if "marks" in question:
        return MARKS
    if "count" in question:
        return " ".join(
            str(number) for number in range(1, 1 + int((re.findall(r"\d+", question) or ["60"])[0]))
        )
    return f"You said: {question[:60]} (by seed {seed % 1000})"


class Handler(http.server.BaseHTTPRequestHandler):
    """Requires the API key if one is set. The context is `context` words long."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    folder = ""
    key: ClassVar[str | None] = None
    context: ClassVar[int] = 40960
    is_whole: ClassVar[bool] = True
    is_cut: ClassVar[bool] = False
    """Whether to cut responses off midway, as a stopped server does."""
    is_stalled: ClassVar[bool] = False
    pause: ClassVar[float] = 0.002
    bodies: ClassVar[list[str]] = []
    paths: ClassVar[set[str]] = set()

    def log_message(self, format: str, *args: object) -> None:
        pass

    def reply(self, value: bytes | JSON, status: int = 200, kind: str = "application/json") -> None:
        body = value if isinstance(value, bytes) else json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def refuse(self, status: int, message: str, code: str | None = None) -> None:
        self.reply(
            {"error": {"message": message, "type": "invalid_request_error", "code": code}}, status
        )

    def part(self, name: str) -> None:
        """Serves a file of the web UI."""
        path = LIBRARIES.get(name) or os.path.join(self.folder, os.path.basename(name))
        if not os.path.exists(path):
            self.refuse(404, f"There is no {name}.")
            return
        with open(path, "rb") as file:
            self.reply(file.read(), kind=mimetypes.guess_type(path)[0] or "")

    def do_GET(self) -> None:
        self.paths.add(self.path)
        if self.path == "/" or self.path.startswith("/page/"):
            self.part(self.path.removeprefix("/page/").strip("/") or "page.html")
        elif self.key and self.headers.get("Authorization") != f"Bearer {self.key}":
            self.refuse(401, "The key is wrong.")
        elif self.path == "/mesh":
            self.reply(mesh(self.is_whole))
        elif self.path.startswith("/mesh/"):
            self.refuse(404, "Unknown route.")
        else:
            names = ["qwen3-4b", "boredling"] if self.is_whole else ["boredling"]
            self.reply({"data": [{"id": name, "context_length": self.context} for name in names]})

    def do_POST(self) -> None:
        self.paths.add(self.path)
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        request = json.loads(body)
        count = sum(len(str(message["content"]).split()) for message in request["messages"])
        if self.path.endswith("count_tokens"):
            self.reply({"input_tokens": count})
            return
        self.bodies.append(body)
        if not self.is_whole:
            self.refuse(
                503, "Nobody holds layers 20..<36: wait longer with --wait SECONDS.", "unavailable"
            )
            return
        if count >= self.context:
            self.refuse(
                400, "This model's maximum context length is exceeded.", "context_length_exceeded"
            )
            return
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.send_header("Connection", "close")
        self.end_headers()
        try:
            self.stream(request)
        except OSError:
            pass

    def stream(self, request: JSON) -> None:
        seed = request["seed"]
        self.event({"seed": seed, "choices": [{"delta": {"role": "assistant", "content": ""}}]})
        question = request["messages"][-1]["content"]
        if "think" in question:
            self.event({"choices": [{"delta": {"reasoning_content": "It is about rain."}}]})
        words = re.split(r"(?<= )", answer(question, seed))
        for word in words:
            self.event({"choices": [{"delta": {"content": word}}]})
            time.sleep(self.pause)
            while Handler.is_stalled:
                time.sleep(0.01)
            if self.is_cut:
                return
        is_mended = "rain" in question
        last = {"choices": [{"delta": {}, "finish_reason": "stop"}], "mended": is_mended}
        last["unverified"] = is_mended
        drafts = {"drafted": 9, "accepted": 6, "wasted": 3, "speedup": 1.84}
        self.event(last | {"computed_by": ["this computer", "00000002"], "speculation": drafts})
        self.event({"choices": [], "usage": {"completion_tokens": len(words)}})
        self.wfile.write(b"data: [DONE]\n\n")

    def event(self, value: JSON) -> None:
        self.wfile.write(f"data: {json.dumps(value)}\n\n".encode())


class Server(http.server.ThreadingHTTPServer):
    """Serves until the process ends.

    After `stop`, a new instance on the same port simulates a restart.
    """

    daemon_threads = True

    def __init__(self, port: int = 0) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignores browsers that disconnect during a response."""

    @property
    def address(self) -> str:
        return f"http://127.0.0.1:{self.server_port}/"

    def stop(self) -> None:
        self.shutdown()
        self.server_close()
