"""Streams ten responses from two servers, and kills the first one during the fifth.

Usage: retry_after_crash.py KEY PID FIRST SECOND. Prints the sum of the tokens in their `usage`.
"""

import http.client
import json
import os
import signal
import sys

key, pid, *servers = sys.argv[1:]


def stream(server, kills):
    """Returns a response's tokens, or None if it did not arrive whole."""
    body = {
        "model": "boredling",
        "prompt": "A",
        "max_tokens": 400 if kills else 20,
        "n": 4,
        "logit_bias": {"100": 100},
        "stream": True,
        "stream_options": {"include_usage": True},
    }
    try:
        connection = http.client.HTTPConnection(server, timeout=300)
        headers = {"Authorization": f"Bearer {key}"}
        connection.request("POST", "/v1/completions", json.dumps(body), headers)
        response = connection.getresponse()
        text = response.readline()
        if kills:
            os.kill(int(pid), signal.SIGKILL)
        text += response.read()
    except (OSError, http.client.HTTPException):
        return None
    events = [line[6:] for line in text.splitlines() if line.startswith(b"data: ")]
    return json.loads(events[-2])["usage"]["total_tokens"] if events[-1] == b"[DONE]" else None


total = 0
for number in range(10):
    total += stream(servers[0], kills=number == 4) or stream(servers[1], kills=False)
print(total)
