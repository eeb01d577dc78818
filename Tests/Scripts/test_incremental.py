"""Tests that no incremental build links stale code, with the real Makefile and manifest rules."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGETS = """let package = Package(name: "Tiny", targets: [
    module("Base/Low"), module("Base/Middle", ["Low"]), program("bored", ["Middle"])])
"""
# `Inner` determines three sizes, in files that never name it.
SOURCES = {
    "Base/Low/Inner": "struct Inner { private var a = 0\nfunc value() -> Int { 1 } }",
    "Base/Low/Outer": "public struct Outer { private var inner = Inner()\npublic init() {} }",
    "Base/Low/Facts": "public func facts() -> [Int] { [MemoryLayout<Outer>.size] }",
    "Base/Middle/Holder": "import Low\npublic struct Holder { private var outer = Outer() }",
    "Base/Middle/Sizes": "import Low\n"
    "public func sizes() -> [Int] { facts() + [MemoryLayout<Holder>.size] }",
    "Programs/bored/main": "import Middle\nprint(sizes() + [MemoryLayout<Holder>.size])",
}


class IncrementalBuildTests(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="a checkout ")))
        head, _, rest = (ROOT / "Package.swift").read_text().partition("let package = ")
        rules = rest[rest.index("extension Package {") :]
        (self.root / "Package.swift").write_text(head + TARGETS + rules)
        shutil.copy(ROOT / "Makefile", self.root)
        shutil.copytree(ROOT / "Scripts/setup", self.root / "Scripts/setup")
        for name, text in SOURCES.items():
            self.write(name, text)

    def write(self, name, text):
        path = self.root / f"Sources/{name}.swift"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def last_line(self, command):
        done = subprocess.run(
            command.split(), cwd=self.root, env=os.environ | {"MAKEFLAGS": "", "RELEASE": ""},
            capture_output=True, text=True, timeout=900, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout.splitlines()[-1]

    def check_a_new_field(self, command):
        self.assertEqual(self.last_line(command), "[8, 8, 8]")
        self.write("Base/Low/Inner", SOURCES["Base/Low/Inner"].replace("a = 0", "a = 0, b = 0"))
        self.assertEqual(self.last_line(command), "[16, 16, 16]")

    def test_makes_debug_build_follows_a_field_and_compiles_one_file_for_a_body(self):
        self.check_a_new_field("make -s -o deps demo")
        times = {path: path.stat().st_mtime_ns for path in self.root.rglob("*.swift.o")}
        inner = self.root / "Sources/Base/Low/Inner.swift"
        inner.write_text(inner.read_text().replace("{ 1 }", "{ 2 }"))
        self.last_line("make -s -o deps demo")
        compiled = {path.name for path, time in times.items() if path.stat().st_mtime_ns != time}
        self.assertEqual(compiled, {"Inner.swift.o"})

    def test_a_file_that_is_restored_with_its_old_time_is_compiled(self):
        for fields, sizes in (("a = 0", "[8, 8, 8]"), ("a = 0, b = 0", "[16, 16, 16]")):
            self.write("Base/Low/Inner", SOURCES["Base/Low/Inner"].replace("a = 0", fields))
            os.utime(self.root / "Sources/Base/Low/Inner.swift", (1e9, 1e9))
            self.assertEqual(self.last_line("make -s -o deps demo"), sizes)

    def test_a_plain_debug_build_follows_a_field(self):
        self.check_a_new_field("swift run bored")

    def test_the_release_build_follows_a_field(self):
        self.check_a_new_field("make -s -o archives demo RELEASE=1")
        key = self.root / ".build/signing.key"
        key.touch()
        self.last_line("make clean")
        self.assertTrue(key.exists())
        self.assertEqual(list(self.root.rglob("*.o")), [])


if __name__ == "__main__":
    unittest.main()
