"""What the example jobs share: building a module, running it with bored, and writing a PNG."""

import argparse
import hashlib
import os
import shutil
import struct
import subprocess
import sys
import tempfile
import zlib
from collections.abc import Callable
from pathlib import Path

OPTIMIZATION = ["-O2", "-ffp-contract=off"]
TOOLS_HINT = (
    "Building the module needs clang, lld and wasi-libc. On Debian and Ubuntu:\n"
    "  sudo apt install clang lld wasi-libc libclang-rt-dev-wasm32\n"
    "Elsewhere, unpack wasi-sdk and set WASI_SDK_PATH to its directory."
)


def positive(text: str) -> int:
    """Parses the value of an option that counts something."""
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def parser(description: str | None, picture: str) -> argparse.ArgumentParser:
    """A parser with the options that every example has."""
    result = argparse.ArgumentParser(
        description=description,
        epilog="Other options, such as --alone or --peer, are passed to bored job run.",
        formatter_class=argparse.ArgumentDefaultsHelpFormatter,
        allow_abbrev=False,
    )
    result.add_argument("--output", type=Path, default=Path(picture), help="picture to write")
    return result


def find_bored() -> str:
    """The program in $BORED, or else this checkout's, or else the installed one."""
    built = Path(__file__).resolve().parent.parent / ".build/release/bored"
    name = os.environ.get("BORED") or (str(built) if built.exists() else "bored")
    return shutil.which(name) or sys.exit(f"Cannot find {name}. Set BORED to the path of bored.")


def build(source: Path, module: Path) -> None:
    """Compiles a C program to WebAssembly, or exits with advice."""
    sdk = os.environ.get("WASI_SDK_PATH")
    command = [f"{sdk}/bin/clang" if sdk else "clang", "--target=wasm32-wasi", *OPTIMIZATION]
    command += ["-Wl,-z,stack-size=8388608", "-Wl,--stack-first"]
    command += ["-Wno-deprecated", "-Wl,--strip-all", str(source), "-o", str(module)]
    builtins = sorted(Path("/usr/lib").glob("llvm-*/lib/clang/*/lib/wasi/*builtins-wasm32.a"))
    if builtins and not sdk:
        # A clang that is not Debian's own, such as Swift's, has to be shown Debian's libraries.
        command += ["-nostdlibinc", "-isystem", "/usr/include/wasm32-wasi", "-nostdlib"]
        command += ["/usr/lib/wasm32-wasi/crt1-command.o", "/usr/lib/wasm32-wasi/libc.a"]
        command += [str(builtins[-1])]
    try:
        subprocess.run(command, check=True)
    except (OSError, subprocess.CalledProcessError):
        sys.exit(f"Cannot build {source.name}. {TOOLS_HINT}")


def run(
    source: Path,
    arguments: list[int],
    count: int,
    options: list[str],
    picture: Path,
    draw: Callable[[list[bytes]], bytes],
) -> None:
    """Runs a C program once for each index below `count`, and draws a picture from the outputs.

    The outputs are kept beside the picture until it is written, so an interrupted run resumes.
    """
    bored, words = find_bored(), [str(argument) for argument in arguments]
    if picture.is_dir():
        sys.exit(f"{picture} is a directory. Give --output the name of a file.")
    with tempfile.TemporaryDirectory() as folder:
        module = Path(folder, source.stem + ".wasm")
        build(source, module)
        digest = hashlib.sha256(module.read_bytes() + " ".join(words).encode()).hexdigest()
        results = picture.with_name(f"{picture.stem}-{digest[:8]}.parts")
        command = [bored, "job", "run", str(module), "--each", f"0-{count - 1}"]
        try:
            code = subprocess.call([*command, "--output", str(results), *options, "--", *words])
        except KeyboardInterrupt:
            code = 130
    if code != 0:
        sys.exit(code)
    save(picture, draw([(results / str(index)).read_bytes() for index in range(count)]))
    shutil.rmtree(results)


def png(width: int, rows: list[bytes]) -> bytes:
    """Encodes rows of RGB pixels as a PNG file."""

    def chunk(kind: bytes, data: bytes) -> bytes:
        body = kind + data
        return struct.pack(">I", len(data)) + body + struct.pack(">I", zlib.crc32(body))

    return (
        b"\x89PNG\r\n\x1a\n"
        + chunk(b"IHDR", struct.pack(">IIBBBBB", width, len(rows), 8, 2, 0, 0, 0))
        + chunk(b"IDAT", zlib.compress(b"".join(b"\0" + row for row in rows), 9))
        + chunk(b"IEND", b"")
    )


def save(picture: Path, data: bytes) -> None:
    """Writes a picture atomically."""
    temporary = picture.with_name(f".{picture.name}.{os.getpid()}")
    try:
        temporary.write_bytes(data)
        temporary.replace(picture)
    except OSError as error:
        temporary.unlink(missing_ok=True)
        sys.exit(f"Cannot write {picture}: {error.strerror}.")
    print(f"Wrote {picture}", file=sys.stderr)
