import Primitives

/// The files that a WebAssembly task gets or has written, encoded as docs/specs/wasm-2.md says.
public struct FileArchive: Hashable, Sendable {
    public struct Entry: Hashable, Sendable {
        /// A relative path that can't leave its directory. That of a directory ends in a slash.
        public let path: String
        public let bytes: ArraySlice<UInt8>

        /// Nil unless the path is valid.
        public init?(path: String, bytes: ArraySlice<UInt8>) {
            (self.path, self.bytes) = (path, bytes)
            // A slash and a combining mark would be one character, so this looks at bytes.
            let names = path.utf8.dropLast(isDirectory ? 1 : 0)
                .split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            let areValid = names.allSatisfy { name in
                name.count <= Limits.jobFileNameByteCount && !name.contains(0)
                    && !"..".utf8.starts(with: name)
            }
            guard areValid, path.utf8.count <= Limits.jobPathByteCount,
                !isDirectory || bytes.isEmpty
            else { return nil }
        }

        public var isDirectory: Bool { path.utf8.last == UInt8(ascii: "/") }
        /// The size of the entry in an archive.
        public var byteCount: Int { 8 + path.utf8.count + bytes.count }
    }

    public var entries: [Entry]

    public init(_ entries: [Entry] = []) { self.entries = entries }

    /// Decodes an untrusted archive. Nil if it is malformed, or has an invalid path.
    public init?(decoding bytes: ArraySlice<UInt8>) {
        var rest = bytes
        func take(_ count: Int) -> ArraySlice<UInt8>? {
            guard count <= rest.count else { return nil }
            defer { rest = rest.dropFirst(count) }
            return rest.prefix(count)
        }
        func takeCount() -> Int? { take(4)?.reversed().reduce(0) { $0 << 8 | Int($1) } }
        entries = []
        while !rest.isEmpty {
            guard entries.count < Limits.jobFileCount, let pathCount = takeCount(),
                let count = takeCount(), let name = take(pathCount),
                let path = String(validating: name, as: UTF8.self), let contents = take(count),
                let entry = Entry(path: path, bytes: contents)
            else { return nil }
            entries.append(entry)
        }
    }

    /// The entries in the order of their paths, so that the same files give the same task, whether
    /// they come from a disk or from a step's result. Nil if there are none.
    public var canonical: FileArchive? {
        let sorted = entries.sorted { $0.path.utf8.lexicographicallyPrecedes($1.path.utf8) }
        return entries.isEmpty ? nil : FileArchive(sorted)
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter(reserving: entries.reduce(0) { $0 + $1.byteCount })
        for entry in entries {
            writer.write(UInt32(entry.path.utf8.count))
            writer.write(UInt32(clamping: entry.bytes.count))
            writer.write(entry.path.utf8)
            writer.write(entry.bytes)
        }
        return writer.bytes
    }
}
