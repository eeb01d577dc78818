import JSON

/// Files of a Hugging Face directory, by name.
struct HuggingFaceFiles {
    let files: [NamedRegion]

    init(files: [NamedRegion]) { self.files = files }

    /// Parses the named JSON file, or returns nil if it is absent.
    func json(_ name: String) throws(CheckpointError) -> JSONValue? {
        try files.first { $0.name == name }?.json()
    }

    /// Returns the text of the named file, or nil if it is absent or not valid UTF-8.
    func text(_ name: String) -> String? {
        guard let file = files.first(where: { $0.name == name }) else { return nil }
        return String(validating: file.region.bytes, as: UTF8.self)
    }
}
