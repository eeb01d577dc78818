import JSON

/// Files of a Hugging Face directory, by name.
struct HuggingFaceFiles {
    let files: [NamedRegion]

    init(files: [NamedRegion]) { self.files = files }

    /// Parses the named JSON file, or returns nil if it is absent.
    func json(_ name: String) throws(CheckpointError) -> JSONValue? {
        try files.first { $0.name == name }?.json()
    }

    /// Returns the text of the named file, or nil if it is absent. Throws if it is not valid UTF-8,
    /// or is a Git LFS pointer or a web page.
    func text(_ name: String) throws(CheckpointError) -> String? {
        guard let file = files.first(where: { $0.name == name }) else { return nil }
        if file.region.byteCount > 0 { try file.requireContent() }
        let bytes = file.region.bytes
        if let text = String(validating: bytes, as: UTF8.self) { return text }
        let line = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
            .firstIndex { String(validating: $0, as: UTF8.self) == nil }
        throw .damaged(
            file: name, line: line.map { $0 + 1 }, expected: "UTF-8 text", found: "other bytes")
    }
}
