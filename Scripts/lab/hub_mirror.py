#!/usr/bin/env python3
"""A small Hugging Face mirror for computers that have no internet access.

Run as a program, it only fills its cache in .build/hub-mirror.
"""

import contextlib
import fcntl
import hashlib
import json
import os
import re
import ssl
import threading
import urllib.request
from collections.abc import Iterator, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

LARGE = "HuggingFaceTB/SmolLM2-360M-Instruct"
SMALL = "HuggingFaceTB/SmolLM2-135M-Instruct"
FILES = (
    "config.json", "generation_config.json", "model.safetensors", "special_tokens_map.json",
    "tokenizer.json", "tokenizer_config.json",
)  # fmt: skip
EMBEDDER = "sentence-transformers/all-MiniLM-L6-v2"
VISION = "HuggingFaceTB/SmolVLM-256M-Instruct"
REPOSITORIES: dict[str, tuple[str, ...]] = {
    VISION: (*FILES, "preprocessor_config.json", "processor_config.json", "chat_template.json"),
    LARGE: FILES,
    SMALL: FILES,
    EMBEDDER: (
        "config.json", "model.safetensors", "modules.json", "sentence_bert_config.json",
        "1_Pooling/config.json", "tokenizer.json", "tokenizer_config.json",
    ),
}  # fmt: skip
# A second commit of every repository, which differs only in its context length.
REVISED = "b" * 40
CACHE = Path(__file__).resolve().parents[2] / ".build/hub-mirror"


def download(names: Sequence[str] = (LARGE, SMALL, EMBEDDER)) -> None:
    """Downloads the repositories that the cache lacks. Each one's listing is written last."""
    endpoint = os.environ.get("HF_ENDPOINT", "https://huggingface.co").rstrip("/")
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for name in names:
            folder, paths = CACHE / name, REPOSITORIES[name]
            if (folder / "listing").exists():
                continue
            files = [save(f"{endpoint}/{name}/resolve/main/{path}", folder, path) for path in paths]
            commit = hashlib.sha1(json.dumps(files).encode()).hexdigest()
            listing = json.dumps({"id": name, "sha": commit, "siblings": files})
            (folder / "listing.new").write_text(listing)
            (folder / "listing.new").rename(folder / "listing")


def save(url: str, folder: Path, name: str) -> dict[str, object]:
    """Downloads a file, and returns its entry for the repository's listing."""
    digest, path = hashlib.sha256(), folder / name
    path.parent.mkdir(parents=True, exist_ok=True)
    with urllib.request.urlopen(url, timeout=300) as response, open(path, "wb") as file:
        while block := response.read(1 << 20):
            digest.update(block)
            file.write(block)
        size = file.tell()
        if size != int(response.headers.get("Content-Length", size)):
            raise OSError(f"{url} ended after {size} bytes")
    return {"rfilename": name, "lfs": {"sha256": digest.hexdigest(), "size": size}}


def revised(path: Path) -> bytes:
    """A repository's listing or config.json at the commit `REVISED`."""
    config = json.loads(path.with_name("config.json").read_text())
    body = json.dumps(config | {"max_position_embeddings": 2_048}).encode()
    if path.name == "config.json":
        return body
    listing = json.loads(path.read_text())
    for file in listing["siblings"]:
        if file["rfilename"] == "config.json":
            file["lfs"] = {"sha256": hashlib.sha256(body).hexdigest(), "size": len(body)}
    return json.dumps(listing | {"sha": REVISED}).encode()


class Server(ThreadingHTTPServer):
    def __init__(self, address: str) -> None:
        super().__init__((address, 0), Handler)
        self.url = f"http://{address}:{self.server_port}"
        self._requests: list[tuple[str, int]] = []

    def note(self, client: str, byte_count: int) -> None:
        self._requests.append((client, byte_count))

    @property
    def byte_count(self) -> int:
        return sum(count for _, count in self._requests)

    def bytes_requested_by(self, client: str) -> int:
        return sum(count for address, count in self._requests if address == client)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Server

    def do_GET(self) -> None:
        path = self.cached_file()
        if not path:
            self.send_error(404)
            return
        if REVISED in self.path and path.name in ("listing", "config.json"):
            body = revised(path)
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)
            return
        size = path.stat().st_size
        start, end = 0, size
        wanted = re.fullmatch(r"bytes=(\d+)-(\d*)", self.headers.get("Range", ""))
        if wanted:
            start, end = int(wanted[1]), min(size, int(wanted[2] or size) + 1)
        if start >= end:
            self.send_error(416)
            return
        self.send_response(206 if wanted else 200)
        if wanted:
            self.send_header("Content-Range", f"bytes {start}-{end - 1}/{size}")
        self.send_header("Content-Length", str(end - start))
        self.send_header("ETag", f'"{size}"')
        self.end_headers()
        self.server.note(self.client_address[0], end - start)
        with open(path, "rb") as file:
            self.connection.sendfile(file, start, end - start)

    def cached_file(self) -> Path | None:
        route = self.path.partition("?")[0]
        for name, paths in REPOSITORIES.items():
            if re.fullmatch(rf"/api/models/{name}(/revision/\w+)?", route):
                return CACHE / name / "listing"
            found = re.fullmatch(rf"/{name}/resolve/\w+/(.+)", route)
            if found and found[1] in paths:
                return CACHE / name / found[1]
        return None

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, format: str, *args: object) -> None:
        pass


@contextlib.contextmanager
def serving(address: str, tls: ssl.SSLContext | None = None) -> Iterator[Server]:
    with Server(address) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
            server.url = server.url.replace("http:", "https:")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


if __name__ == "__main__":
    download()
