import JSON

/// Files of a Hugging Face directory, by name.
struct HuggingFaceFiles {
    let files: [NamedRegion]

    init(files: [NamedRegion]) { self.files = files }

    /// The document in the file of this name, or nil where there is none.
    func json(_ name: String) throws(CheckpointError) -> JSONValue? {
        try files.first { $0.name == name }?.json()
    }

    /// The text of the file of this name, or nil where there is none or it is not UTF-8.
    func text(_ name: String) -> String? {
        guard let file = files.first(where: { $0.name == name }) else { return nil }
        return String(validating: file.region.bytes, as: UTF8.self)
    }
}
