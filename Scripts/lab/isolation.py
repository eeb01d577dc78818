"""Runs a script in PID, mount and network namespaces of its own. Needs root.

However the script ends, the kernel ends its processes, mounts and networks with it. The original
process stays outside, and then removes the temporary files and the cgroups.
"""

import contextlib
import json
import math
import os
import signal
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from lab import cgroups
from lab.commands import attempt, output_of, running
from lab.errors import Failure, Unavailable, require
from lab.namespaces import ip
from lab.waiting import until

IS_ISOLATED = "LAB_CGROUPS" in os.environ and os.getppid() == 1
# The result of `cgroups.parents` in the original process.
CGROUPS: dict[str, str] = json.loads(os.environ.pop("LAB_CGROUPS", "{}"))


@contextlib.contextmanager
def isolated(
    *tools: str, prepare: Callable[[], object] = lambda: None, online: bool = False,
    in_memory: bool = False, skip_code: int = 0,
) -> Iterator[Path]:  # fmt: skip
    """Starts the script again in isolation, and runs the block there with a temporary directory.

    Reports a `Failure` as FAILED, and missing tools or anything else `Unavailable` as SKIPPED.
    `prepare` runs first, with this machine's network, which the block has only if `online`.
    """
    try:
        if not IS_ISOLATED:
            os.environ["PATH"] += ":/usr/sbin:/sbin"
            require("ip", "mount", "setpriv", "unshare", *tools)
            unshare = ["unshare", "--pid", "--kill-child", "--mount-proc"]
            if os.geteuid() != 0 or attempt(*unshare, "--net", "true").returncode:
                raise Unavailable("root, with the permission to create namespaces")
            prepare()
            sys.exit(supervise(unshare if online else [*unshare, "--net"]))
        work, tmpfs = os.environ["TMPDIR"], ["-t", "tmpfs", "-o", "mode=755", "tmpfs"]
        # Sharing lets an unmount reach the mount namespaces of running commands.
        output_of("mount", "--make-shared", *(tmpfs if in_memory else ["--bind", work]), work)
        for directory in ("/run/netns", "/run/router-lab"):
            output_of("mount", "-o", "X-mount.mkdir", *tmpfs, directory)
        # A node takes activity on any terminal for its user's, even on another lab's.
        output_of("mount", "-t", "devpts", "-o", "newinstance,ptmxmode=666", "devpts", "/dev/pts")
        if not online:
            ip("link set lo up")
        yield Path(work)
    except Unavailable as error:
        print(f"SKIPPED: {sys.argv[0]} needs {error}")
        sys.exit(skip_code)
    except Failure as error:
        sys.exit(f"FAILED: {error}")


def supervise(unshare: list[str]) -> int:
    # Signals are only noted, so that none interrupts the cleanup.
    signals: list[int] = []
    hangup = [] if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN else [signal.SIGHUP]
    for each in (signal.SIGINT, signal.SIGTERM, *hangup):
        signal.signal(each, lambda number, _: signals.append(number))
    # The shell stays as PID 1 to reap orphans.
    script = ["sh", "-c", '"$@"; exit', "sh", sys.executable, "-uB", *sys.orig_argv[1:]]
    # /tmp is often in memory.
    parent = os.path.abspath(os.environ.get("TMPDIR") or "/var/tmp")
    with (
        tempfile.TemporaryDirectory(prefix="bored-lab-", dir=parent) as work,
        cgroups.parents(Path(work).name) as groups,
        running(
            "setpriv", "--pdeathsig", "KILL", *unshare, *script, stdout=None, stderr=None,
            env=os.environ | {"TMPDIR": work, "LAB_CGROUPS": json.dumps(groups, default=str)},
            process_group=0,
        ) as child,
    ):  # fmt: skip
        until("the script ends", lambda: signals or child.poll() is not None, math.inf)
        if not signals:
            return child.returncode
        # Once PID 1 is killed, `unshare` ends after every process in the namespace.
        with contextlib.suppress(OSError):
            for pid in Path(f"/proc/{child.pid}/task/{child.pid}/children").read_text().split():
                os.kill(int(pid), signal.SIGKILL)
                child.wait()
        return 128 + signals[0]
