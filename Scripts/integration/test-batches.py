#!/usr/bin/env python3
"""Uses the Batch API through OpenAI's SDK, while the server and a node are killed.

usage: .build/python/bin/python Scripts/integration/test-batches.py BORED [REQUESTS [MODEL]]

REQUESTS is the size of the batch that runs on three nodes (600), and MODEL a model to import for
it, in place of the built-in one. Needs root.
"""

import contextlib
import json
import os
import re
import signal
import sqlite3
import sys
import time
from collections.abc import Callable, Iterable
from pathlib import Path

import openai
from openai.types import Batch

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import JSON, Process, last_json, output_of, running
from lab.errors import Failure, expect
from lab.isolation import isolated
from lab.nodes import QUIET, Node
from lab.waiting import until

PEER = "127.0.0.1:7801"


def requests(count: int, model: str, choice_count: int = 1) -> bytes:
    return b"".join(json.dumps({
        "custom_id": f"r{number}", "method": "POST", "url": "/v1/chat/completions",
        "body": {"model": model, "max_tokens": 8, "n": choice_count, "messages": [
            {"role": "user", "content": f"Tell me about {number} parked cars."}]},
    }).encode() + b"\n" for number in range(count))


def create(client: openai.OpenAI, content: bytes) -> Batch:
    file = client.files.create(file=("in.jsonl", content), purpose="batch")
    return client.batches.create(
        input_file_id=file.id, endpoint="/v1/chat/completions", completion_window="24h")


def ended(client: openai.OpenAI, batch: Batch, status: str) -> Batch:
    until(f"the batch is {status}", lambda: client.batches.retrieve(batch.id).status in (
        "completed", "failed", "expired", "cancelled"), 3600, interval=0.3)
    batch = client.batches.retrieve(batch.id)
    expect(batch.status == status, f"not {status}: {batch}")
    return batch


def await_results(client: openai.OpenAI, batch: Batch, count: int) -> None:
    def has_them() -> bool:
        counts = client.batches.retrieve(batch.id).request_counts
        return counts is not None and counts.completed >= count

    until(f"{count} results", has_them, 1800)


def lines(client: openai.OpenAI, file: str | None) -> list[JSON]:
    text = client.files.content(file).content if file else b""
    return [json.loads(line) for line in text.splitlines()]


def bodies(results: Iterable[JSON]) -> dict[str, JSON]:
    return {each["custom_id"]: each["response"]["body"] | {"created": 0} for each in results}


def is_refused(status: int, call: Callable[..., object], *arguments: object) -> None:
    try:
        call(*arguments)
    except openai.APIStatusError as error:
        expect(error.status_code == status, f"not status {status}: {error}")
    else:
        raise Failure(f"{call} was not refused")


class Site:
    """Three nodes and a server."""

    def __init__(self, bored: Path, work: Path, model: str, cleanup: contextlib.ExitStack) -> None:
        self.bored, self.work, self.cleanup = bored, work, cleanup
        self.model = "m" if model else "boredling"
        self.data = work / "server"
        for name in ("server", "1", "2", "3") if model else ():
            output_of(bored, "model", "import", model, "--name", "m", "--data", work / name)
        self.nodes = [self.start_node(number) for number in (1, 2, 3)]
        self.server = self.start_server()

    def spawn(self, name: str, *words: str) -> Process:
        with (self.work / f"{name}.log").open("w") as log:
            return self.cleanup.enter_context(running(
                self.bored, *words, "--data", self.work / name, "--threads", "1", stdout=log,
                stderr=log))

    def start_node(self, number: int) -> Node:
        node = Node(self.spawn(
            str(number), "node", "--listen", f"127.0.0.1:{7800 + number}", "--run", "always",
            "--model", self.model, *QUIET, *(("--peer", PEER) if number > 1 else ()),
        ), self.work / f"{number}.log")
        node.await_event("ready", 120)
        return node

    def start_server(self) -> Process:
        server = self.spawn("server", "serve", "--peer", PEER, "--key", "owner")
        until("the server", lambda: "listening" in (self.work / "server.log").read_text())
        return server

    def crash(self, meanwhile: Callable[[], object] = lambda: None) -> None:
        self.server.kill()
        self.server.wait()
        meanwhile()
        self.server = self.start_server()

    def run(self, *words: str | Path) -> str:
        return output_of(self.bored, *words, "--data", self.data)

    def customer(self, name: str, *terms: str) -> openai.OpenAI:
        key = last_json(self.run("api-key", "add", name, "--json", *terms))["key"]
        return openai.OpenAI(
            base_url="http://127.0.0.1:7777/v1", api_key=key, _strict_response_validation=True)

    def sql(self, file: str, statement: str) -> None:
        with contextlib.closing(sqlite3.connect(self.data / file, timeout=60)) as base, base:
            base.execute(statement)

    def expect_bill(self, name: str, results: list[JSON]) -> None:
        listed = map(json.loads, self.run("api-key", "list", "--json").splitlines())
        total = next(each["total"] for each in listed if each["name"] == name)
        tokens = sum(body["usage"]["total_tokens"] for body in bodies(results).values())
        expect((total["requests"], total["tokens"]) == (len(results), tokens),
               f"{len(results)} results with {tokens} tokens are billed as {total}")


def check_crashes(site: Site, count: int) -> dict[str, JSON]:
    client, content, began = site.customer("acme"), requests(count, site.model), time.monotonic()
    batch = create(client, content)
    # A batch keeps its input.
    client.files.delete(batch.input_file_id)
    await_results(client, batch, count // 10)
    site.nodes[2].kill()
    for share in (0.2, 0.5):
        await_results(client, batch, int(count * share))
        print(f"killing the server at {client.batches.retrieve(batch.id).request_counts}")
        site.crash()
    batch = ended(client, batch, "completed")
    seconds, results = time.monotonic() - began, lines(client, batch.output_file_id)
    expect([each["custom_id"] for each in results] == [f"r{number}" for number in range(count)],
           f"not one result for each request: {batch}")
    site.expect_bill("acme", results)
    (site.work / "in").write_bytes(content)
    site.run("batch", site.work / "in", "--output", site.work / "out", "--alone")
    alone = bodies(map(json.loads, (site.work / "out").read_bytes().splitlines()))
    wrong = [(name, body, alone[name]) for name, body in bodies(results).items()
             if body != alone[name]]
    expect(not wrong, f"{len(wrong)} results differ from those of --alone: {wrong[:3]}")
    print(f"{count} requests in {seconds:.0f} s: equal to --alone, and billed once")
    return alone


def check_early_ends(site: Site) -> None:
    """Each batch is far too long to complete."""
    count = 5000

    def lose_bill_and_cancel(client: openai.OpenAI, batch: Batch) -> None:
        site.crash(lambda: site.sql("api-keys.db", "DELETE FROM served"))
        client.batches.cancel(batch.id)

    def lose_version_and_cancel(client: openai.OpenAI, batch: Batch) -> None:
        """As after an update, the model with which the batch began is gone."""
        site.crash(lambda: site.sql(
            f"batches/{batch.id}.db", f"UPDATE models SET digest = '{'a' * 64}'"))
        counts = client.batches.retrieve(batch.id).request_counts
        await_results(client, batch, (counts.completed if counts else 0) + 10)
        client.batches.cancel(batch.id)

    def cancel_job(_: openai.OpenAI, batch: Batch) -> None:
        expect("the files of cancel_job" in site.run("job", "list"), "the customer is not listed")
        site.run("job", "cancel", batch.id)

    def replace_key(client: openai.OpenAI, _: Batch) -> None:
        def replace() -> None:
            site.run("api-key", "revoke", "replace_key")
            client.api_key = site.customer("replace_key").api_key

        site.crash(replace)

    def expire(_: openai.OpenAI, batch: Batch) -> None:
        site.sql("batches/index.db", "UPDATE batches SET object = json_set("
                 f"object, '$.expires_at', {batch.created_at}) WHERE id = '{batch.id}'")

    for end, status in ((lose_bill_and_cancel, "cancelled"), (lose_version_and_cancel, "cancelled"),
                        (cancel_job, "cancelled"), (expire, "expired"), (replace_key, "failed")):
        client = site.customer(end.__name__)
        batch = create(client, requests(count, site.model, choice_count=8))
        await_results(client, batch, 1)
        end(client, batch)
        batch = ended(client, batch, status)
        results, errors = lines(client, batch.output_file_id), lines(client, batch.error_file_id)
        expect(len({each["custom_id"] for each in results + errors}) == count, f"{batch}")
        expect({each["error"]["code"] for each in errors} == {f"batch_{status}"}, f"{errors[:1]}")
        site.expect_bill(end.__name__, results)


def check_unbilled_work(site: Site) -> None:
    """The nodes must not have run any task yet."""
    client = site.customer("many", "--tokens", "600")
    batch = ended(client, create(client, requests(60, site.model, 8)), "completed")
    results = lines(client, batch.output_file_id)
    texts = [output_of(site.bored, "counters", "--json", "--data", site.work / name) for name in "123"]
    count = sum(int(number) for number in re.findall(r'"run":(\d+)', "".join(texts)))
    # A check may repeat each of a request's eight responses.
    expect(0 < count <= 2 * 8 * len(results), f"{count} tasks have run for {len(results)} results")
    site.expect_bill("many", results)


def check_quota(site: Site, alone: dict[str, JSON]) -> None:
    client = site.customer("small", "--tokens", "200")
    batch = ended(client, create(client, requests(40, site.model)), "completed")
    results, errors = lines(client, batch.output_file_id), lines(client, batch.error_file_id)
    expect(len(results) > 1 and len(results + errors) == 40, f"{batch}")
    expect(bodies(results).items() <= alone.items(), "the quota has truncated a response")
    codes = {body["error"]["code"] for body in bodies(errors).values()}
    expect(codes == {"insufficient_quota"}, f"{codes}")
    site.expect_bill("small", results)


def check_input(site: Site) -> None:
    client, one = site.customer("strict", "--model", site.model), requests(1, site.model)
    for content, wanted in (
        (one + one, ("duplicate_custom_id", 2)), (one + b"{\n", ("invalid_json_line", 2)),
        (one.replace(b"chat/", b""), ("mismatched_url", 1)), (b"\n", ("empty_file", None)),
        (requests(1, "gpt-4o-mini"), ("model_not_allowed", 1)),
    ):
        errors = ended(client, create(client, content), "failed").errors
        found = [(each.code, each.line) for each in (errors.data if errors else None) or []]
        expect(found == [wanted], f"not {wanted}: {errors}")
    ids = [batch.id for batch in client.batches.list(limit=2)]
    expect(len(set(ids)) == 5, f"pages of batches: {ids}")

    other, file = site.customer("other"), client.files.list().data[0].id
    expect(not other.files.list().data and not other.batches.list().data, "another key's lists")
    for call in (other.files.retrieve, other.files.content, other.files.delete):
        is_refused(404, call, file)
    for call_batch in (other.batches.retrieve, other.batches.cancel):
        is_refused(404, call_batch, ids[0])
    is_refused(404, lambda: other.batches.create(
        input_file_id=file, endpoint="/v1/embeddings", completion_window="24h"))

    # More than other requests may have.
    content, name = os.urandom(1 << 20) * 65, "r\u00e9sum\u00e9; 1.jsonl"
    large = client.files.create(
        file=(name, content), purpose="batch",
        expires_after={"anchor": "created_at", "seconds": 3600})
    expect((large.filename, large.expires_at) == (name, large.created_at + 3600), f"{large}")
    expect(client.files.content(large.id).content == content, "the file has changed")
    deleted = [client.files.delete(each.id).id for each in client.files.list(limit=2)]
    expect(len(deleted) == 6 and deleted[0] == large.id, f"pages of files: {deleted}")
    expect(not any((site.data / "batches" / each).exists() for each in deleted), "files remain")


def main(bored: str, count: str = "600", model: str = "") -> None:
    with isolated() as work, contextlib.ExitStack() as cleanup:
        site = Site(Path(bored).resolve(), work, model, cleanup)
        try:
            check_unbilled_work(site)
            check_quota(site, check_crashes(site, int(count)))
            check_early_ends(site)
            check_input(site)
        except Exception:
            print((work / "server.log").read_text())
            raise
        site.server.send_signal(signal.SIGTERM)
        expect(site.server.wait() == 0, "the server did not stop cleanly")
        print("quotas, early ends, invalid files and other keys: as documented")


if __name__ == "__main__":
    if not 2 <= len(sys.argv) <= 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
