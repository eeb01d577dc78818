"""Headless Chromium, driven by its DevTools protocol over a pipe.

It needs neither a port nor a library.
"""

import base64
import json
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any

JSON = dict[str, Any]

# Each key's code and the text that it types, as the protocol expects them.
KEYS = {
    "Enter": (13, "\r"), "Escape": (27, ""), "Tab": (9, ""), "ArrowUp": (38, ""),
    "ArrowDown": (40, ""),
    "Delete": (46, ""), "F2": (113, ""), "End": (35, ""), "Home": (36, ""), " ": (32, " "),
}  # fmt: skip
MODIFIERS = {"Alt": 1, "Control": 2, "Shift": 8}
# How long to wait for a condition, in seconds. Other tests can keep the machine very busy.
PATIENCE = 120
# Describes the page's state when a wait fails.
STATE = """JSON.stringify([document.activeElement.outerHTML.slice(0, 100),
    ...[...document.querySelectorAll('.busy, .notice')].map(each => each.textContent)])"""


class Tab:
    """One page of a browser."""

    def __init__(self, browser: "Browser", session: str) -> None:
        self.browser = browser
        self.session = session
        for domain in ["Page", "Runtime", "Log", "DOM"]:
            self.call(domain + ".enable")

    def call(self, method: str, **parameters: object) -> JSON:
        return self.browser.call(method, self.session, **parameters)

    def value(self, expression: str) -> Any:
        answer = self.call(
            "Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True
        )
        if "exceptionDetails" in answer:
            raise RuntimeError(f"{expression}: {answer['exceptionDetails']}")
        return answer["result"].get("value")

    def wait(self, expression: str, seconds: float = PATIENCE) -> None:
        self.until(lambda: self.value(expression), expression, seconds)

    def until(self, is_true: Callable[[], Any], name: str, seconds: float = PATIENCE) -> None:
        end = time.monotonic() + seconds
        while not is_true():
            if time.monotonic() > end:
                raise RuntimeError(f"never true: {name}; focus and notices: {self.value(STATE)}")
            time.sleep(0.02)

    def press(self, *keys: str) -> None:
        """Presses the last key while the others are held."""
        *held, key = keys
        code, text = KEYS.get(key) or (ord(key.upper()), key)
        modifiers = sum(MODIFIERS[each] for each in held)
        for kind in ["keyDown", "keyUp"]:
            self.call(
                "Input.dispatchKeyEvent", type=kind, key=key, windowsVirtualKeyCode=code,
                modifiers=modifiers,
                text=text if kind == "keyDown" and modifiers in (0, 8) else "",
            )  # fmt: skip

    def type(self, text: str) -> None:
        self.call("Input.insertText", text=text)

    def paste(self) -> None:
        for kind in ["keyDown", "keyUp"]:
            self.call(
                "Input.dispatchKeyEvent",
                type=kind,
                key="v",
                windowsVirtualKeyCode=86,
                modifiers=2,
                commands=["paste"],
            )

    def drop(self, paths: list[str]) -> None:
        """Drops files in the middle of the page."""
        data = {"items": [], "files": paths, "dragOperationsMask": 1}
        for kind in ["dragEnter", "dragOver", "drop"]:
            self.call("Input.dispatchDragEvent", type=kind, x=600, y=300, data=data)

    def go(self, address: str) -> None:
        self.call("Page.navigate", url=address)
        self.wait("document.readyState === 'complete'")

    def show(self, width: int, height: int, scheme: str) -> None:
        """Sets the window's size and the color scheme."""
        self.call(
            "Emulation.setDeviceMetricsOverride",
            width=width,
            height=height,
            deviceScaleFactor=1,
            mobile=width < 500,
        )
        self.call("Emulation.setTouchEmulationEnabled", enabled=width < 500)
        features = [{"name": "prefers-color-scheme", "value": scheme}]
        self.call("Emulation.setEmulatedMedia", features=features)

    def picture(self, folder: str | None, name: str) -> None:
        if folder:
            time.sleep(0.3)
            data = self.call("Page.captureScreenshot", format="png")["data"]
            with open(os.path.join(folder, name + ".png"), "wb") as file:
                file.write(base64.b64decode(data))

    def choose_files(self, selector: str, paths: list[str]) -> None:
        """Selects files in a file input."""
        root = self.call("DOM.getDocument")["root"]["nodeId"]
        node = self.call("DOM.querySelector", nodeId=root, selector=selector)["nodeId"]
        self.call("DOM.setFileInputFiles", nodeId=node, files=paths)


class Browser:
    """Chromium with its own profile, and the errors that its pages logged."""

    def __init__(self, prefix: Sequence[str] = ()) -> None:
        """`prefix` is a command that runs it, such as one that enters a network namespace."""
        self.folder = tempfile.mkdtemp()
        self.downloads = os.path.join(self.folder, "downloads")
        commands, self.output = os.pipe()
        self.input, answers = os.pipe()
        flags = [
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--hide-scrollbars",
            "--no-first-run",
        ]
        flags += ["--disable-background-networking", "--disable-component-update"]
        # Headless mode reports no mouse, so emulate one for wide windows.
        mouse = "primaryHoverType=2,availableHoverTypes=2,primaryPointerType=4"
        flags += [f"--blink-settings={mouse},availablePointerTypes=4"]
        # Names under .test resolve to loopback, but don't count as localhost.
        flags += ["--host-resolver-rules=MAP *.test 127.0.0.1"]
        flags += ["--remote-debugging-pipe", f"--user-data-dir={self.folder}", "about:blank"]
        # Chromium reads commands from descriptor 3, and answers to 4.
        shell = f'exec chromium "$@" 3<&{commands} 4>&{answers}'
        self.process = subprocess.Popen(
            [*prefix, "bash", "-c", shell, "chromium", *flags], pass_fds=(commands, answers),
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
        )  # fmt: skip
        os.close(commands)
        os.close(answers)
        self.rest = b""
        self.count = 0
        self.complaints: list[str] = []
        self.call("Browser.setDownloadBehavior", behavior="allow", downloadPath=self.downloads)

    def tab(self) -> Tab:
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        return Tab(
            self, self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        )

    def call(self, method: str, session: str | None = None, **parameters: object) -> JSON:
        self.count += 1
        message: JSON = {"id": self.count, "method": method, "params": parameters}
        if session:
            message["sessionId"] = session
        os.write(self.output, json.dumps(message).encode() + b"\0")
        while (answer := self.read()).get("id") != self.count:
            self.note(answer.get("method"), answer.get("params", {}))
        if "error" in answer:
            raise RuntimeError(f"{method}: {answer['error']}")
        result: JSON = answer["result"]
        return result

    def note(self, event: str | None, details: JSON) -> None:
        if event == "Runtime.exceptionThrown":
            exception = details["exceptionDetails"].get("exception", {})
            self.complaints.append(
                exception.get("description", details["exceptionDetails"]["text"])
            )
        elif event == "Log.entryAdded" and details["entry"]["source"] == "security":
            self.complaints.append(details["entry"]["text"])

    def read(self) -> JSON:
        while b"\0" not in self.rest:
            part = os.read(self.input, 1 << 16)
            if not part:
                raise RuntimeError("Chromium has ended.")
            self.rest += part
        message, self.rest = self.rest.split(b"\0", 1)
        value: JSON = json.loads(message)
        return value

    def downloaded(self, ending: str) -> str:
        """The text of a downloaded file."""
        end = time.monotonic() + 10
        while time.monotonic() < end:
            names = os.listdir(self.downloads) if os.path.isdir(self.downloads) else []
            for name in names:
                if name.endswith(ending):
                    with open(os.path.join(self.downloads, name), encoding="utf-8") as file:
                        return file.read()
            time.sleep(0.05)
        raise RuntimeError(f"no file {ending} was downloaded")

    def close(self) -> None:
        self.process.terminate()
        self.process.wait()
        shutil.rmtree(self.folder, ignore_errors=True)
