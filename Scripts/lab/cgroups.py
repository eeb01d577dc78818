"""Creates cgroups below this process's own, and limits their resources. See cgroups(7)."""

import contextlib
import os
import re
import uuid
from collections.abc import Iterator
from pathlib import Path

from lab.errors import Unavailable
from lab.waiting import until


def own(controller: str = "") -> Path | None:
    """This process's cgroup in a controller's v1 hierarchy, or by default in cgroup v2."""
    kind = rf"cgroup \S*\b{controller}\b" if controller else "cgroup2 "
    mount = re.search(rf" (\S+) {kind}", Path("/proc/mounts").read_text())
    path = re.search(rf"\d:{controller}:/(.*)", Path("/proc/self/cgroup").read_text())
    return Path(mount[1], path[1]) if mount and path else None


@contextlib.contextmanager
def created(group: Path) -> Iterator[Path]:
    def is_removed() -> bool:
        # A cgroup is busy until its last process has released its memory.
        with contextlib.suppress(OSError):
            for directory, _, _ in os.walk(group, topdown=False):
                os.rmdir(directory)
        return not group.exists()

    group.mkdir()
    try:
        yield group
    finally:
        until(f"{group} is empty", is_removed)


@contextlib.contextmanager
def parents(name: str) -> Iterator[dict[str, Path]]:
    """Creates what it may of "unified", a v2 cgroup, and "memory", whose children take limits."""
    groups, unified, memory = {}, own(), own("memory")
    with contextlib.ExitStack() as cleanup:
        for key, parent in (("unified", unified), ("memory", memory)):
            if parent:
                with contextlib.suppress(OSError):
                    groups[key] = cleanup.enter_context(created(parent / name))
        if not memory and (group := groups.get("unified")):
            with contextlib.suppress(OSError):
                delegate_memory(group.parent)
                delegate_memory(group)
                groups["memory"] = group
        yield groups


def delegate_memory(group: Path) -> None:
    # In v2, a cgroup with processes cannot pass on a controller. One that is alone can step down.
    if (group / "cgroup.procs").read_text().split() == [str(os.getpid())]:
        (group / "supervisor").mkdir(exist_ok=True)
        (group / "supervisor/cgroup.procs").write_text("0")
    (group / "cgroup.subtree_control").write_text("+memory")


def is_unified(group: Path) -> bool:
    return (group / "cgroup.controllers").exists()


def limit_memory(group: Path, byte_count: int) -> None:
    """Limits memory, including the page cache, and forbids swapping."""
    limit, swap = ("max", "swap.max") if is_unified(group) else ("limit_in_bytes", "swappiness")
    (group / f"memory.{limit}").write_text(str(byte_count))
    if (group / f"memory.{swap}").exists():
        (group / f"memory.{swap}").write_text("0")


def joining(group: Path) -> list[str]:
    """The words before a command that runs in the cgroup, which they create if necessary."""
    return ["sh", "-c", 'mkdir -p "$0" && echo $$ > "$0/cgroup.procs" && exec "$@"', str(group)]


@contextlib.contextmanager
def cpu_quota(name: str, share: float) -> Iterator[Path]:
    """A cgroup whose threads have a share of one core."""
    parent = own("cpu")
    if not parent:
        raise Unavailable("the CPU controller of cgroup v1")
    with created(parent / f"bored-{uuid.uuid4().hex[:8]}-{name}") as group:
        (group / "cpu.cfs_period_us").write_text("20000")
        (group / "cpu.cfs_quota_us").write_text(str(round(20_000 * share)))
        yield group


def move_thread(pid: int, name: str, group: Path) -> None:
    """Moves one thread of a process to a v1 cgroup."""
    (task,) = (task for task in Path(f"/proc/{pid}/task").iterdir()
               if (task / "comm").read_text().strip() == name)
    (group / "tasks").write_text(task.name)
