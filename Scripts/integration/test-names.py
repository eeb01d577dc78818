#!/usr/bin/env python3
"""Runs random pulls on three computers, and checks that a name changes only when that is asked for.

It also checks what a pull downloads and refuses, exports a model, and reads Ollama's store.

usage: test-names.py BORED [SEED...]    (root, iproute2, curl, make reference-models)
"""

import hashlib
import json
import random
import shutil
import sys
from pathlib import Path
from subprocess import CompletedProcess

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from lab import ROOT, wide_model
from lab.commands import last_json, output_of
from lab.core import Lab
from lab.errors import expect
from lab.household import MACHINES, PATIENCE, check
from lab.hub_home import HubHome
from lab.isolation import isolated
from lab.publisher import Files, llama, sharded
from lab.waiting import until

STEP_COUNT = 24
# Each source of a model, with its repository and its file. All GGUF files have the same name inside.
SOURCES = {
    "maker/tale:Q8_0": ("maker/tale", "tale-Q8_0.gguf"),
    "maker/tale:Q2_K": ("maker/tale", "tale-Q2_K.gguf"),
    "maker/many/poet/model.gguf": ("maker/many", "poet/model.gguf"),
    "maker/many/coder/model.gguf": ("maker/many", "coder/model.gguf"),
    "other/tale": ("other/tale", "tale-Q8_0.gguf"),
}
TEMPLATE = "{{ messages[-1].content }}"
FAULTS = ("no template", "broken template", "infinite weights")


class Home(HubHome):
    def attempt(self, machine: str, *words: str) -> CompletedProcess[str]:
        return self.lab.run(machine, *words, "--data", self.lab.data(machine))

    def alone(self, data: str, *words: str) -> CompletedProcess[str]:
        return self.lab.run("bench", *words, "--data", self.lab.data(data))

    def gguf(self, seed: int, fault: str = "") -> bytes:
        template = {"no template": "", "broken template": "{{ 'O'Brien' }}"}.get(fault, TEMPLATE)
        wide_model.write(path := self.lab.directory / "made.gguf", 2, 64, 64, 1, template, seed)
        data = path.read_bytes()
        return data[:-256] + b"\x00\x7c" * 128 if fault == "infinite weights" else data

    def meanings(self, machine: str) -> list[tuple[str, str]]:
        models = map(json.loads, self.run(machine, "list", "--json").splitlines())
        return sorted((each["name"], each["digest"]) for each in models)


class Walk:
    """One random sequence of publications and commands, beside what each name should mean."""

    def __init__(self, home: Home, seed: int) -> None:
        self.home, self.seed, self.random = home, seed, random.Random(seed)
        self.repositories: dict[str, Files] = {}
        self.faults: dict[str, str] = {}
        self.first_commits: dict[str, str] = {}
        self.digests = dict(home.meanings("desk"))
        self.sources: dict[str, str] = {}
        for source in SOURCES:
            self.publish(source, "")
        for repository in self.repositories:
            self.first_commits[repository] = json.loads(home.hub.listings[repository])["sha"]

    def publish(self, source: str, fault: str) -> None:
        repository, path = SOURCES[source]
        file = {path: self.home.gguf(self.random.getrandbits(32), fault)}
        self.repositories[repository] = self.repositories.get(repository, {}) | file
        self.home.hub.publish(repository, self.repositories[repository])
        self.faults[source] = fault

    def pull(self, machine: str, source: str, name: str) -> None:
        if name not in self.sources and self.faults[source]:
            self.publish(source, "")
        done = self.home.attempt(machine, "pull", source, "--name", name, "--json")
        is_allowed = self.sources.setdefault(name, source) == source and not self.faults[source]
        expect((done.returncode == 0) == is_allowed, f"{source} as {name}: {done.stderr}")
        if is_allowed:
            digest = json.loads(done.stdout)["digest"]
            is_told = self.digests.get(name, digest) == digest or "Updated" in done.stderr
            expect(is_told, f"{name} has changed in silence: {done.stderr}")
            self.digests[name] = digest

    def run(self, machine: str, source: str) -> None:
        """Runs an old revision, which may get a name, but not one that is taken."""
        repository, path = SOURCES[source]
        revision = f"{repository}@{self.first_commits[repository]}:{path}"
        self.home.attempt(machine, "run", revision, "Hi", "--max-tokens", "1")

    def step(self) -> None:
        machine, name = self.random.choice(MACHINES), self.random.choice(["one", "two", "three"])
        source = self.random.choice(list(SOURCES))
        action = self.random.choice(["pull", "pull", "update", "update", "spoil", "run"])
        if action in ("update", "spoil"):
            source = self.sources.get(name, source)
            self.publish(source, self.random.choice(FAULTS) if action == "spoil" else "")
        print(f"seed {self.seed}: {action} {source} as {name} on {machine}", flush=True)
        if action == "run":
            self.run(machine, source)
        else:
            self.pull(machine, source, name)
        wanted = sorted((name, self.digests[name]) for name in self.sources)
        for each in MACHINES:
            self.await_meanings(each, wanted)

    def await_meanings(self, machine: str, wanted: list[tuple[str, str]]) -> None:
        until(f"{machine} lists {wanted}", lambda: wanted == [
            pair for pair in self.home.meanings(machine) if pair[0] in self.sources], 90)


def check_names(home: Home, seed: int) -> None:
    walk = Walk(home, seed)
    for _ in range(STEP_COUNT):
        walk.step()
    check(f"in {STEP_COUNT} steps, only an update changes a name", walk.sources)
    for name in {name for name, _ in home.meanings("desk")} - {"boredling"}:
        home.run("desk", "rm", name)


def check_downloads(home: Home) -> None:
    def pull(data: str, *words: str) -> list[dict[str, object]]:
        home.hub.sent_bytes = 0
        done = home.alone(data, "pull", *words, "--json")
        expect(done.returncode == 0, done.stderr)
        return [json.loads(line) for line in done.stdout.splitlines()]

    first, second = sharded(llama(1, "A")), sharded(llama(2, "A"))
    last = max(name for name in first if name.endswith(".safetensors"))
    home.hub.publish("maker/ode", first | {"consolidated.safetensors": bytes(4_000_000)})
    old = pull("few", "maker/ode")[0]["digest"]
    whole = sum(map(len, first.values()))
    check("an unused copy of the weights stays on the hub", home.hub.sent_bytes < 1.5 * whole)
    check("no update is found", pull("few", "--all", "--dry-run")[0]["upToDate"])
    for path in Path(home.lab.data("few"), "models/manifests").glob("*.inputs"):
        shutil.copytree(home.lab.data("few"), home.lab.data("rotten"))
        Path(home.lab.data("rotten"), "models/manifests", path.name).write_bytes(b"\xff\n" * 9)
    home.hub.publish("maker/ode", first | {last: second[last]})
    found = pull("few", "--all", "--dry-run")[0]
    check("a dry run finds one, and leaves it", not found["upToDate"] and found["digest"] == old)
    new = pull("few", "--all")[0]["digest"]
    check("an update downloads the changed file only", home.hub.sent_bytes < whole / 2)
    check("and equals a fresh pull", old != new == pull("fresh", "maker/ode")[0]["digest"])
    check("also if the pieces' inputs are damaged", new == pull("rotten", "ode")[0]["digest"])
    resaved = json.loads(first["config.json"]) | {"transformers_version": "9", "eos_token_id": 7}
    home.hub.publish("maker/ode", first | {
        last: second[last], "config.json": json.dumps(resaved).encode()})
    newest = pull("few", "--all")[0]["digest"]
    check("a new end token downloads no layer", newest != new and home.hub.sent_bytes < whole / 2)
    check("and equals a fresh pull too", newest == pull("fresher", "maker/ode")[0]["digest"])
    for path in Path(home.lab.data("fresher"), "models/manifests").glob("*.record"):
        path.write_bytes(b"rotten")
    check("a damaged record is reported", "damaged record" in home.alone("fresher", "doctor").stdout)
    pull("fresher", "maker/ode")
    check("and a pull repairs it", pull("fresher", "--all", "--dry-run")[0]["upToDate"])


def check_revisions(home: Home) -> None:
    def said(*words: str) -> str:
        done = home.alone("revisions", *words)
        return done.stdout + done.stderr

    def publish(files: Files) -> str:
        home.hub.publish("maker/lay", files)
        return "maker/lay@" + list(home.hub.commits)[-1]

    first = publish(llama(3, "A"))
    said("pull", "maker/lay")
    said("pull", first)
    second = publish(llama(4, "A"))
    check("the commit that a model has can be pinned", "Updated" not in said("pull", "--all"))
    said("pull", "maker/lay")
    publish(llama(4, "A") | {"generation_config.json": b'{"temperature": 0.5}'})
    check("new settings are an update, with a way back", second in said("pull", "lay"))
    said("pull", first)
    home.hub.sent_bytes = 0
    done = home.alone("revisions", "run", "maker/lay", "Once", "--max-tokens", "1", "--alone")
    check("a repository means the rollback", done.returncode == 0 and not home.hub.sent_bytes)
    pieces = Path(home.lab.data("revisions"), "models/pieces").iterdir()
    piece = max(pieces, key=lambda path: path.stat().st_size)
    right = piece.read_bytes()
    piece.write_bytes(right[:-8] + b"damaged!")
    said("pull", "--all")
    check("a pull of all models repairs them", piece.read_bytes() == right)
    said("pull", "maker/lay", "--name", "second")
    check("rm does not choose among models", home.alone("revisions", "rm", "maker/lay").returncode)


def check_settings(home: Home) -> None:
    def pull(count: int) -> CompletedProcess[str]:
        settings = json.dumps({"suppress_tokens": list(range(count))}).encode()
        home.hub.publish("maker/mute", llama(5, "A") | {"generation_config.json": settings})
        return home.alone("settings", "pull", "maker/mute")

    check("too many suppressed tokens are refused", "more than 48" in pull(49).stderr)
    pull(48)
    done = home.alone("settings", "prompt", "Once", "--model", "mute", "--temperature", "5",
                      "--top-p", "1", "--max-tokens", "200", "--alone", "--json")
    check("as many as are allowed are never sampled", min(last_json(done.stdout)["ids"]) >= 48)
    requests, results = (str(home.lab.directory / name) for name in ("in.jsonl", "out.jsonl"))
    body = {"model": "mute", "prompt": "Once", "max_tokens": 9, "logit_bias": {"60": -100}}
    Path(requests).write_text(json.dumps(
        {"custom_id": "1", "method": "POST", "url": "/v1/completions", "body": body}))
    home.alone("settings", "batch", requests, "--output", results, "--record", "--alone")
    pull(3)
    done = home.alone("settings", "audit", results, requests)
    check("a record stays right when the suppressed tokens change", done.returncode == 0)


def check_encoders(home: Home) -> None:
    folder = ROOT / ".build/reference-models/vision/glmocr/gguf"
    files = {path.name: path.read_bytes() for path in folder.iterdir()}
    for each in (files, {"model.gguf": files["model.gguf"]}):
        home.hub.publish("maker/eye", each)
        done = home.alone("eyes", "pull", "maker/eye")
    check("an update that can't see is refused", done.returncode and "encoder" in done.stderr)
    done = home.alone("eyes", "pull", "maker/eye", "--text-only")
    check("unless that is asked for", done.returncode == 0)


def check_mtp_files(home: Home) -> None:
    folder = ROOT / ".build/reference-models/random/rand-qwen35moe"
    home.hub.publish("maker/fast", {path.name: path.read_bytes() for path in folder.glob("apart/*")})
    home.alone("apart", "pull", "maker/fast")
    home.alone("whole", "model", "import", str(folder / "rand-qwen35moe-F16.gguf"))
    pieces = [sorted(path.name for path in Path(home.lab.data(data), "models/pieces").iterdir())
              for data in ("apart", "whole")]
    check("a pull takes the MTP layer from its own file", pieces[0] and pieces[0] == pieces[1])
    check("and is then up to date", "up to date" in home.alone("apart", "pull", "--all").stdout)


def check_memory(home: Home) -> None:
    node = home.lab.spawn_node("bench", "--memory", "16M")
    node.await_event("ready", PATIENCE)
    home.hub.publish("maker/epic", llama(6, "A"))
    old = last_json(home.attempt("bench", "pull", "maker/epic", "--json").stdout)["digest"]
    home.hub.publish("maker/epic", llama(6, "A", 16_384))
    done = home.attempt("bench", "pull", "epic")
    check("an update that outgrows the memory is refused",
          done.returncode and "more memory than" in " ".join(done.stderr.split()))
    check("and the name keeps its meaning", old in home.attempt("bench", "list", "--json").stdout)
    node.stop()


def check_plain_text(home: Home) -> None:
    home.hub.publish("maker/base", {"base-Q8_0.gguf": home.gguf(7, "no template")})
    home.run("desk", "pull", "maker/base", "--name", "base")
    home.serve("desk")
    chat = {"model": "base", "messages": [{"role": "user", "content": "Hi"}], "max_tokens": 1}
    reply = output_of(*home.lab.inside("desk", [
        "curl", "-si", "--noproxy", "*", "http://127.0.0.1:7777/v1/chat/completions", "--json",
        json.dumps(chat)]))
    check("a chat as plain text says so", "X-Chat-Template: none" in reply)
    home.run("desk", "rm", "base")


def check_exports(home: Home) -> None:
    folder = home.lab.directory / "export"
    run = ("run", "ode", "Once", "--seed", "1", "--max-tokens", "20", "--alone")
    home.alone("few", "model", "export", "ode", str(folder))
    home.alone("offline", "model", "import", str(folder))
    texts = [home.alone(data, *run).stdout for data in ("few", "offline")]
    check("an export restores the model and its settings", texts[0] and texts[0] == texts[1])
    check("and its source", "up to date" in home.alone("offline", "pull", "ode").stdout)
    piece = max((folder / "pieces").iterdir(), key=lambda path: path.stat().st_size)
    piece.write_bytes(piece.read_bytes()[:-8] + b"damaged!")
    done = home.alone("other", "model", "import", str(folder))
    check("a damaged export is refused", done.returncode and "is damaged" in done.stderr)


def check_ollama(home: Home) -> None:
    store = home.lab.directory / "ollama"
    (store / "blobs").mkdir(parents=True)

    def blob(data: bytes, **fields: str) -> dict[str, str]:
        digits = hashlib.sha256(data).hexdigest()
        (store / f"blobs/sha256-{digits}").write_bytes(data)
        return fields | {"digest": f"sha256:{digits}"}

    parts = {"model": home.gguf(9), "system": b"Be brief.", "params": b'{"mirostat": 2}'}
    layers = [blob(data, mediaType=f"application/vnd.ollama.image.{kind}")
              for kind, data in parts.items()]
    manifests = [{"runner": "mlx", "digest": "sha256:" + "0" * 64},
                 blob(json.dumps({"layers": layers}).encode(), runner="ggml")]
    (folder := store / "manifests-v2/ollama.example/library/tutor").mkdir(parents=True)
    (folder / "latest").write_text(json.dumps({"manifests": manifests}))
    home.lab.environment["OLLAMA_MODELS"] = str(store)
    done = home.alone("other", "pull", "tutor")
    check("a list of Ollama's manifests is read", done.returncode == 0)
    check("what is left out is named", "SYSTEM, PARAMETER mirostat" in done.stderr)
    (folder := store / "manifests/ollama.example/me/Pirate").mkdir(parents=True)
    for temperature, words in ((1, ("me/pirate:v1", "--name", "mine")), (2, ("--all",))):
        layers[2] = blob(b'{"temperature": %d}' % temperature, mediaType=layers[2]["mediaType"])
        (folder / "v1").write_text(json.dumps({"layers": layers}))
        done = home.alone("other", "pull", *words)
    check("a renamed model of Ollama's is updated", "Updated mine" in done.stderr)
    files = ROOT / ".build/reference-models/vision/glmocr/gguf"
    layer = blob((files / "model.gguf").read_bytes(), mediaType=layers[0]["mediaType"])
    (folder / "eye").write_text(json.dumps({"layers": [layer]}))
    for options in ((), ("--mmproj", str(files / "mmproj-model.gguf"))):
        done = home.alone("other", "pull", "me/pirate:eye", *options, "--json")
    check("--mmproj adds an encoder to such a model", last_json(done.stdout)["acceptsImages"])


def check_earlier_version(home: Home) -> None:
    file, export = home.lab.directory / "old.gguf", str(home.lab.directory / "old-export")
    file.write_bytes(home.gguf(11))
    home.alone("elsewhere", "model", "import", str(file), "--name", "saga")
    home.alone("elsewhere", "model", "export", "saga", export)
    for data in (file.read_bytes(), home.gguf(12)):
        home.hub.publish("maker/saga", {"saga-Q8_0.gguf": data})
        home.run("desk", "pull", "maker/saga", "--name", "saga")
    for words in ((export,), (str(file), "--name", "saga")):
        done = home.attempt("desk", "model", "import", *words)
        check("a copy of the earlier version does not take the name back",
              done.returncode and "already exists" in done.stderr)
    home.run("desk", "rm", "saga")


def check_many_models(home: Home) -> None:
    """The laptop has a model's manifest but not its head, and the desk's catalog is full."""
    names = [f"many-{index}" for index in range(10)]
    for index, name in enumerate(names):
        (file := home.lab.directory / f"{name}.gguf").write_bytes(home.gguf(20 + index))
        home.run("desk", "model", "import", str(file), "--name", name)
    manifests = Path(home.lab.data("desk"), "models/manifests")
    digest = dict(home.meanings("desk"))[names[0]]
    for name in names[1:]:
        home.run("laptop", "prompt", "Hi", "--model", name, "--max-tokens", "1")
    shutil.copy(manifests / digest, Path(home.lab.data("laptop"), "models/manifests"))
    done = home.attempt("laptop", "prompt", "Hi", "--model", names[0], "--max-tokens", "1")
    check("a full catalog makes room for a client's download", done.returncode == 0)
    home.run("desk", "rm", *names)


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    with isolated("curl", in_memory=True), Lab(Path(sys.argv[1]), Path(".build/name-logs")) as lab:
        home = Home(lab)
        check_downloads(home)
        check_revisions(home)
        check_settings(home)
        check_encoders(home)
        check_mtp_files(home)
        check_memory(home)
        check_exports(home)
        check_ollama(home)
        home.join()
        check_plain_text(home)
        check_earlier_version(home)
        check_many_models(home)
        for seed in sys.argv[2:] or ["1"]:
            check_names(home, int(seed))


if __name__ == "__main__":
    main()
