import Platform
import TestProcesses

/// Builds WebAssembly programs for tests, from text in the WebAssembly text format or in C.
public enum Guests {
    /// A compiler's messages about a test program that it could not build.
    public struct BuildError: Error, CustomStringConvertible {
        public let description: String
    }

    /// The checkout that the tests were built in.
    public static let root = Files.parent(of: Files.parent(of: Files.parent(of: #filePath)))
    /// The directory in which `make jobs` sets up the sandbox.
    public static let runtimeDirectory = root + "/.build/jobs"

    /// Clang's support library for wasm32, which the Swift toolchain's clang does not come with.
    private static let builtins =
        "/usr/lib/llvm-19/lib/clang/19/lib/wasi/libclang_rt.builtins-wasm32.a"

    /// Whether the sandbox and the tools that build WebAssembly programs are installed.
    public static let areAvailable = [
        runtimeDirectory + "/bored-sandbox", "/usr/bin/wat2wasm", "/usr/lib/wasm32-wasi/libc.a",
        builtins,
    ].allSatisfy { Files.byteCount($0) != nil }

    public static func assemble(_ text: String) throws -> [UInt8] {
        try build(text, as: "guest.wat", with: "wat2wasm --enable-all guest.wat -o guest.wasm")
    }

    public static func compile(_ text: String) throws -> [UInt8] {
        try build(
            text, as: "guest.c",
            with: "clang --target=wasm32-wasi --sysroot=/usr -O2 -msimd128 -nodefaultlibs guest.c "
                + "-o guest.wasm -lc -lm \(builtins)")
    }

    private static func build(_ text: String, as name: String, with command: String) throws
        -> [UInt8]
    {
        let directory = try TemporaryDirectory(prefix: "bored-guest")
        let path = directory.path
        try Files.write(Array(text.utf8), to: path + "/" + name, isDurable: false)
        let compiler = try TestProcess.shell("cd \(path) && \(command)")
        guard compiler.code == 0 else { throw BuildError(description: compiler.output) }
        return try FileBytes.read(directory.path + "/guest.wasm", limit: 64 << 20)
    }
}
