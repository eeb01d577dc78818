"""Real `bored` processes, in namespaces from which no packet leaves and which end with the test."""

import http.client
import json
import os
import re
import subprocess
import sys
import tempfile
import time

LOOPBACK, LAN = "127.0.0.1", "192.168.77.1"


def isolate():
    """Runs the calling script again in its own namespaces, and in a temporary directory.

    Returns the path of `bored`, which is the script's first argument.
    """
    program = os.path.realpath(sys.argv[1])
    if "TEST_DIRECTORY" not in os.environ:
        unshare = "unshare --map-root-user --net --mount --pid --fork --mount-proc --kill-child"
        with tempfile.TemporaryDirectory() as directory:
            variables = {key: value for key, value in os.environ.items() if "BORED_" not in key}
            variables |= {"TEST_DIRECTORY": directory, "PATH": variables["PATH"] + ":/usr/sbin"}
            sys.exit(subprocess.call([*unshare.split(), sys.executable, *sys.argv], env=variables))
    os.chdir(os.environ["TEST_DIRECTORY"])
    ip("link set lo up")
    return program


def ip(command, prefix=()):
    subprocess.check_call([*prefix, "ip", *command.split()])


def eventually(look, name):
    """Returns the first true result of `look`. The limit only guards against hangs."""
    end = time.monotonic() + 120
    while not (value := look()):
        assert time.monotonic() < end, f"never true: {name}"
        time.sleep(0.02)
    return value


def bearer(key):
    return {"Authorization": f"Bearer {key}"}


class Server:
    """`bored serve --alone` on port 7777, and the commands for its data directory."""

    def __init__(self, program, home, *options, key=None):
        self.program, self.options, self.data = program, options, f"{home}/.bored"
        self.log = f"{home}.log"
        os.makedirs(home, exist_ok=True)
        self.variables = os.environ | {"HOME": os.path.abspath(home), "BORED_THREADS": "1"}
        if key:
            self.variables["BORED_KEY"] = key

    def __enter__(self):
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                [self.program, "serve", "--alone", *self.options],
                env=self.variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
            )  # fmt: skip
        eventually(lambda: "listening" in self.output() or self.process.poll(), "the server starts")
        assert self.process.poll() is None, self.output()
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def output(self):
        with open(self.log) as log:
            return log.read()

    def run(self, *words, check=True):
        done = subprocess.run(
            [self.program, *words], env=self.variables, stdin=subprocess.DEVNULL,
            capture_output=True, text=True, timeout=120, check=False,
        )  # fmt: skip
        assert done.returncode == 0 or not check, done.stderr
        return done.stdout

    def add_customer(self, name):
        return bearer(self.run("api-key", "add", name).strip())

    def share(self):
        """The header with the phone's key."""
        return bearer(re.search(r"#key=(\w+)", self.run("page", "--share"))[1])

    def token(self):
        """The header with the owner token, or None if `bored page` finds none."""
        found = re.search(r"#owner=(\w+)", self.run("page", "--no-browser"))
        return found and {"X-Owner-Token": found[1]}

    def send(self, headers, route, body=None, host=LOOPBACK):
        """The status and the body of the response. The status is None if the port is closed."""
        method, path = route.split()
        body = json.dumps(body) if isinstance(body, dict) else body
        connection = http.client.HTTPConnection(host, 7777, timeout=120)
        try:
            connection.request(method, path, body, {"Content-Type": "application/json"} | headers)
            response = connection.getresponse()
            return response.status, response.read().decode(errors="replace")
        except ConnectionRefusedError:
            return None, ""
        finally:
            connection.close()

    def ask(self, headers, route, body=None):
        """The JSON of a response that must succeed."""
        status, text = self.send(headers, route, body)
        assert status == 200, f"{route}: {status} {text}"
        return json.loads(text)

    def complete(self, headers, length=5):
        body = {"model": "boredling", "prompt": list(range(100, 100 + length)), "max_tokens": 1}
        return self.ask(headers, "POST /v1/completions", body)

    def start_batch(self, headers, count=1, length=1):
        """Uploads requests and creates their batch. Returns the IDs of both."""
        body = {"model": "boredling", "prompt": "Hi", "max_tokens": length}
        line = {"method": "POST", "url": "/v1/completions", "body": body}
        lines = "".join(json.dumps(line | {"custom_id": str(n)}) + "\n" for n in range(count))
        form = (
            '--B\r\nContent-Disposition: form-data; name="purpose"\r\n\r\nbatch\r\n--B\r\n'
            f'Content-Disposition: form-data; name="file"; filename="a"\r\n\r\n{lines}\r\n--B--\r\n'
        )
        kind = {"Content-Type": "multipart/form-data; boundary=B"}
        file = self.ask(headers | kind, "POST /v1/files", form)["id"]
        new = {"input_file_id": file, "endpoint": line["url"], "completion_window": "24h"}
        return file, self.ask(headers, "POST /v1/batches", new)["id"]

    def run_batch(self, headers):
        """Runs a batch of one request. Returns the IDs of its input, itself and its output."""
        file, batch = self.start_batch(headers)
        output = eventually(
            lambda: self.ask(headers, f"GET /v1/batches/{batch}")["output_file_id"], "a batch ends"
        )
        return {file, batch, output}

    def listed(self, headers):
        """The IDs of the files and batches that a key can list."""
        replies = [self.send(headers, f"GET /v1/{kind}") for kind in ["files", "batches"]]
        lists = [json.loads(text)["data"] for status, text in replies if status == 200]
        return {each.get("id") for entries in lists for each in entries}
