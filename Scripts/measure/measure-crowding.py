#!/usr/bin/env python3
"""Measures how much later a short answer comes while another client sends huge requests.

usage: Scripts/measure/measure-crowding.py [BORED]

One client sends 25 tools with large schemas, 9 MB in all, ten times in a row. Another one asks for
three tokens again and again, before that and meanwhile.
"""
import json
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request

SHORT = {"messages": [{"role": "user", "content": "Hi"}], "max_tokens": 3, "temperature": 0}


def long_body() -> bytes:
    member = {"type": "string", "description": "What this part is for"}
    schema = {"type": "object", "properties": {f"part {number}": member for number in range(5000)}}
    tools = [
        {"type": "function", "function": {"name": f"f{number}", "parameters": schema}}
        for number in range(25)
    ]
    return json.dumps({"tools": tools, **SHORT}).encode()


def ask(address: str, body: bytes, client: str) -> float:
    """Milliseconds until the answer is whole."""
    headers = {"Content-Type": "application/json", "User-Agent": client}
    request = urllib.request.Request(address + "/v1/chat/completions", body, headers)
    begin = time.monotonic()
    with urllib.request.urlopen(request, timeout=120) as answer:
        answer.read()
    return 1000 * (time.monotonic() - begin)


def crowd(address: str, body: bytes) -> None:
    for _ in range(10):
        try:
            ask(address, body, "agent")
        except urllib.error.HTTPError as error:
            # They are read and written out for the model, which then finds them too long.
            if error.code != 400:
                raise


def measure(address: str) -> None:
    short, long = json.dumps(SHORT).encode(), long_body()
    alone = [ask(address, short, "person") for _ in range(101)][1:]
    agent = threading.Thread(target=crowd, args=(address, long))
    agent.start()
    beside = []
    while agent.is_alive():
        beside.append(ask(address, short, "person"))
    for name, times in [("alone", alone), (f"beside {len(long) / 1e6:.1f} MB", beside)]:
        print(f"{name}: median {statistics.median(times):.0f} ms, longest {max(times):.0f} ms, "
              f"of {len(times)}")


def main() -> None:
    program = sys.argv[1] if len(sys.argv) > 1 else ".build/release/bored"
    with tempfile.TemporaryDirectory() as data:
        words = [program, "serve", "--alone", "--json", "--listen", "127.0.0.1:0", "--data", data]
        with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as server:
            try:
                assert server.stdout
                measure(json.loads(server.stdout.readline())["listening"])
            finally:
                server.terminate()


if __name__ == "__main__":
    main()
