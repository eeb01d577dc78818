import JSON

/// Access to the vision encoder that accompanies a text model, either in the same directory or in
/// an mmproj file.
extension Checkpoint {
    /// Whether a model's files contain or announce a vision encoder, supported or not.
    public var hasVisionPart: Bool {
        !visionTensors.isEmpty || (try? json(named: "config.json"))?["vision_config"]?.object != nil
    }

    /// Returns the tensors of a model's vision encoder as a checkpoint of their own, with the text
    /// model's files and metadata. Returns nil if there are none.
    public func visionPart() throws(CheckpointError) -> Checkpoint? {
        guard !visionTensors.isEmpty else { return nil }
        var part = try Checkpoint(
            format: format, architecture: architecture, metadata: metadata, tensors: visionTensors,
            files: files)
        part.storagePolicy = storagePolicy
        return part
    }

    /// Adds an mmproj file to the files of a GGUF model that has none yet. Throws if the file is
    /// damaged or of another kind.
    public mutating func attach(projector file: NamedRegion) throws(CheckpointError) {
        precondition(format == .gguf && projector == nil)
        let opened = try GGUF.open(file)
        guard opened.architecture == "clip" else {
            throw .metadata(
                file: file.name, key: "general.architecture",
                expected: "'clip', as in an mmproj file",
                found: "'\(opened.architecture.prefix(80))'")
        }
        let fileIndex = files.count
        visionTensors = opened.tensors.map { tensor in
            var tensor = tensor
            tensor.fileIndex = fileIndex
            return tensor
        }
        files.append(file)
        projector = file
    }
}
