public import Checkpoints

/// Converts a checkpoint's vision encoder into a piece. Quantized matrices keep their format, and
/// the others become Float16.
public struct VisionPieceBuilder: Sendable {
    private let checkpoint: Checkpoint
    private var layout: VisionLayout
    private var sources: [WeightSource] = []

    /// Prepares to convert the vision encoder of a Hugging Face directory, or that in the mmproj
    /// file of a GGUF model. Reads no weights. Throws if the encoder is unsupported, is incomplete
    /// or belongs to another model.
    public init(_ checkpoint: Checkpoint, projector: NamedRegion?) throws(CheckpointError) {
        let files = try VisionFiles(checkpoint, projector: projector)
        let shape = try files.kind().family.read(files)
        if let flaw = shape.flaw {
            throw .metadata(
                file: files.fileName, key: files.isGGUF ? "clip.vision" : "vision_config",
                expected: "a supported vision encoder", found: "that \(flaw)")
        }
        if try files.lacks(token: shape.imageToken) {
            throw files.mismatch("a model with the token \(shape.imageToken)")
        }
        self.checkpoint = files.tensors
        layout = VisionLayout(shape)
        for (index, section) in layout.sections.enumerated() {
            let usual = WeightSource(section, of: shape, in: files)
            let source = layout.family.source(of: section, usual: usual, in: files)
            layout.sections[index].format = try source.format(in: files.tensors)
            sources.append(source)
        }
        try requireUseOfLayers()
    }

    /// Throws if an import would leave out a tensor of a vision layer, since that would change the
    /// output.
    private func requireUseOfLayers() throws(CheckpointError) {
        let used = Set(sources.flatMap(\.names))
        for name in checkpoint.tensors.map(\.name) where !used.contains(name) {
            let parts = name.split(separator: ".")
            guard name.hasPrefix("v.blk.") || parts.contains("layers") || parts.contains("blocks")
            else { continue }
            throw .tensor(
                file: checkpoint.fileName(of: name), name: name,
                expected:
                    "only tensors that a \(layout.family.shape.kind.family.name) encoder uses",
                found: "an extra tensor")
        }
    }

    /// The size of the vision encoder's piece.
    public var byteCount: Int { layout.byteCount }

    /// Builds a vision encoder's piece, and passes it to `sink` in order, at most 32 rows of a
    /// matrix at a time. Throws an error that names the tensor if a weight is out of range.
    public func write(_ sink: ([UInt8]) throws -> Void) throws {
        try sink(layout.header)
        for (section, source) in zip(layout.sections, sources) {
            try source.write(section, from: checkpoint, to: sink)
        }
    }
}
