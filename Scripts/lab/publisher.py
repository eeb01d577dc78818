"""A mock of Hugging Face in the script's own process, whose repositories can change."""

import contextlib
import hashlib
import json
import random
import re
import struct
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

Files = dict[str, bytes]


def llama(seed: int, template: str, inner_size: int = 2048) -> Files:
    """The files of a model with six layers of random weights, whose tokens are letters."""
    shapes = {"embed_tokens": [94, 64], "norm": [64]}
    for layer in range(6):
        own = {f"self_attn.{name}_proj": [64, 64] for name in "qkvo"}
        own |= {f"mlp.{name}_proj": [inner_size, 64] for name in ("gate", "up")}
        own |= {"mlp.down_proj": [64, inner_size]}
        own |= {f"{name}_layernorm": [64] for name in ("input", "post_attention")}
        shapes |= {f"layers.{layer}.{name}": shape for name, shape in own.items()}
    numbers, header, body = random.Random(seed), {}, bytearray()
    small = bytes(byte & 0x83 | 0x2C for byte in range(256))
    for name, shape in shapes.items():
        data = numbers.randbytes(2 * shape[0] * shape[-1]).translate(small)
        data = data if shape[1:] else struct.pack("<e", 1) * 64
        offsets = [len(body), len(body) + len(data)]
        header[f"model.{name}.weight"] = {"dtype": "F16", "shape": shape, "data_offsets": offsets}
        body += data
    vocabulary = {chr(33 + index): index for index in range(94)}
    texts = {
        "config.json": {
            "model_type": "llama", "hidden_size": 64, "num_hidden_layers": 6, "vocab_size": 94,
            "intermediate_size": inner_size, "num_attention_heads": 4, "rms_norm_eps": 1e-5,
            "max_position_embeddings": 512, "tie_word_embeddings": True},
        "tokenizer.json": {
            "added_tokens": [], "model": {"type": "BPE", "vocab": vocabulary, "merges": []}},
        "tokenizer_config.json": {"chat_template": template + "{{ messages[-1].content }}"},
        "generation_config.json": {"do_sample": True, "temperature": 1.5, "top_k": 5},
    }
    head = json.dumps(header).encode()
    weights = {"model.safetensors": struct.pack("<Q", len(head)) + head + body}
    return {name: json.dumps(value).encode() for name, value in texts.items()} | weights


def sharded(files: Files) -> Files:
    """Splits the weights of a `llama` into a file for each layer, and one for the rest."""
    data = files["model.safetensors"]
    start = 8 + struct.unpack_from("<Q", data)[0]
    shards: dict[str, tuple[dict[str, object], bytearray]] = {}
    places = {}
    for name, entry in json.loads(data[8:start]).items():
        number = 2 + int(name.split(".")[2]) if ".layers." in name else 1
        places[name] = f"model-{number:05}-of-00007.safetensors"
        header, body = shards.setdefault(places[name], ({}, bytearray()))
        first, last = entry["data_offsets"]
        header[name] = entry | {"data_offsets": [len(body), len(body) + last - first]}
        body += data[start + first:start + last]
    result = {name: own for name, own in files.items() if name != "model.safetensors"}
    for name, (header, body) in shards.items():
        head = json.dumps(header).encode()
        result[name] = struct.pack("<Q", len(head)) + head + body
    return result | {"model.safetensors.index.json": json.dumps({"weight_map": places}).encode()}


class Publisher(ThreadingHTTPServer):
    def __init__(self, address: str = "127.0.0.1") -> None:
        super().__init__((address, 0), Handler)
        self.url = f"http://{address}:{self.server_port}"
        self.listings: dict[str, bytes] = {}
        self.commits: dict[str, Files] = {}
        self.sent_bytes = 0
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def publish(self, name: str, files: Files) -> None:
        siblings = [
            {"rfilename": path, "size": len(data), "lfs": {"oid": hashlib.sha256(data).hexdigest()}}
            for path, data in files.items()]
        commit = hashlib.sha1(str(siblings).encode()).hexdigest()
        self.commits[commit] = files
        listing = json.dumps({"id": name, "sha": commit, "siblings": siblings}).encode()
        self.listings |= {name: listing, f"{name}/revision/{commit}": listing}

    def body(self, target: str) -> bytes | None:
        url = urlsplit(target)
        if url.path == "/api/models":
            word = parse_qs(url.query)["search"][0]
            names = [name for name in self.listings if word in name and name.count("/") == 1]
            return json.dumps([{"id": name, "downloads": 1234} for name in names]).encode()
        if file := re.search("/resolve/(\\w+)/(.*)", url.path):
            return self.commits[file[1]].get(file[2])
        return self.listings.get(url.path.removeprefix("/api/models/"))


class Handler(BaseHTTPRequestHandler):
    server: Publisher
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        if (body := self.server.body(self.path)) is None:
            self.send_error(404)
            return
        part = re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers.get("Range", ""))
        self.send_response(206 if part else 200)
        if part:
            self.send_header("Content-Range", f"bytes {part[1]}-{part[2]}/{len(body)}")
            body = body[int(part[1]):int(part[2]) + 1]
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.server.sent_bytes += len(body)
        self.wfile.write(body)

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *_: object, **__: object) -> None:
        pass
