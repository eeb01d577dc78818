"""A mock API server for a household's fleet. Scenarios edit `Fleet.status` as it runs."""

import hashlib
import threading
import time
from typing import ClassVar

from manage_models import Owned, home
from page_server import JSON

GB = 10**9


def digest(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()


def computer(name: str, state: str = "ready", **fields: object) -> JSON:
    return {
        "id": digest(name), "name": name, "isLocal": False, "state": state, "version": "0.1.0",
        "memoryBytes": 8 * GB, "memoryUsedBytes": 0, "canPause": True,
        "models": [], "downloads": [],
    } | fields  # fmt: skip


def model(name: str, state: str, gigabytes: float = 1, **fields: object) -> JSON:
    return {
        "name": name, "digest": digest(name), "bytes": gigabytes * GB, "kind": "chat",
        "acceptsImages": False, "state": state, "isPinned": state == "pinned", "isBuiltIn": False,
        "computers": ["desk", "attic"], "wholeOn": ["desk"],
    } | fields  # fmt: skip


def household() -> JSON:
    """A response to `GET /mesh` with a computer and a model in every state."""

    def holding(start: int, end: int) -> list[JSON]:
        return [{"name": "qwen3-14b", "layers": [start, end], "layerCount": 40}]

    computers = [
        computer("desk", "working", isLocal=True, memoryBytes=16 * GB, memoryUsedBytes=5.9 * GB,
                 diskFreeBytes=412 * GB, storeBytes=58 * GB, tokensPerSecond=11.4,
                 models=holding(0, 26)),
        computer("attic", memoryUsedBytes=3.1 * GB, diskFreeBytes=96 * GB, storeBytes=14 * GB,
                 tokensPerSecond=8.62, models=holding(26, 40),
                 downloads=[{"model": "gemma3-4b", "bytes": GB, "totalBytes": 2.5 * GB}]),
        computer("laptop", "busy", reason="on battery", diskFreeBytes=31 * GB, canPause=False),
        computer("media", "paused", memoryBytes=4 * GB, diskFreeBytes=870 * GB, storeBytes=2 * GB),
        computer("studio", "offline", lastSeen=time.time() - 3.5 * 3600),
    ]  # fmt: skip
    models = [
        model("minilm", "ready", 0.045, kind="embedding", computers=["desk"]),
        model("boredling", "loaded", 0.004, isBuiltIn=True),
        model("smollm2", "not loaded", 1.1),
        model("gemma3-4b", "loading", 2.5, acceptsImages=True),
        model("qwen3-14b", "pinned", 9),
        model("llama-70b", "unavailable", 42, computers=["desk", "studio"],
              reason="needs 6.2 GiB more memory; studio is offline"),
    ]  # fmt: skip
    holders = {"minilm": [0] * 6, "smollm2": [0] * 24, "qwen3-14b": [1] * 40}
    mapped = [{"name": name, "digest": digest(name), "holders": holders[name]} for name in holders]
    nodes = [
        {"id": each["id"], "name": each["name"], "presence": "idle",
         "holdings": [{"model": digest(held["name"]), "layers": held["layers"]}]}
        for each in computers for held in each["models"]
    ]  # fmt: skip
    return home() | {
        "nodes": nodes, "models": mapped, "energy": None,
        "suggestedFor": {"memoryMebibytes": 36 * GB >> 20, "computerCount": 4, "isLocal": False},
        "fleet": {"isPrivate": True, "omittedCount": 0, "computers": computers, "models": models},
    }  # fmt: skip


class Fleet(Owned):
    """Holds responses back while `may_answer` is clear, and drops connections while `is_down`."""

    is_down: ClassVar[bool] = False
    is_customer: ClassVar[bool] = False
    invitations: ClassVar[list[JSON]] = []
    may_answer: ClassVar[threading.Event] = threading.Event()

    def listed(self) -> list[JSON]:
        """The models that can run. One whose name is taken is listed under its digest."""
        kinds: dict[str, str] = {}
        for each in self.status["fleet"]["models"]:
            if each["state"] != "unavailable":
                kinds[each["digest" if each["name"] in kinds else "name"]] = each["kind"]
        return [{"id": name, "kind": kind.replace("chat", "text")} for name, kind in kinds.items()]

    def do_GET(self) -> None:
        is_let_in = not self.key or self.headers.get("Authorization") == f"Bearer {self.key}"
        if self.is_down:
            self.close_connection = True
        elif self.path == "/v1/models" and is_let_in:
            self.reply({"data": self.listed()})
        elif self.path == "/mesh" and self.is_customer:
            self.reply({"isCustomer": True})
        else:
            super().do_GET()

    def do_POST(self) -> None:
        if self.path not in ["/mesh/pause", "/mesh/resume", "/mesh/revoke", "/mesh/invite"]:
            super().do_POST()
            return
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if not self.is_owner():
            return
        if self.path == "/mesh/invite":
            self.reply(self.invitations.pop(0))
        else:
            self.posts.append(f"{self.path.removeprefix('/mesh/')} {body}")
            self.reply({}, 202)

    def stream(self, request: JSON) -> None:
        self.may_answer.wait()
        super().stream(request)
