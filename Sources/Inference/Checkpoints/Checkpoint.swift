public import JSON
import Primitives

/// A tensor's name, shape, element type and location in a checkpoint.
public struct TensorEntry: Hashable, Sendable {
    /// The tensor's GGUF name (`blk.3.attn_q.weight`), whatever its file calls it.
    public var name: String
    /// The tensor's dimensions, outermost first: rows, then columns. Never empty; an empty tensor
    /// has a dimension of 0.
    public var shape: [Int]
    public var type: ElementType
    /// The name that a model file gives to a tensor's element type, if that type is not recognized.
    public var unknownType: String?
    /// The index in `Checkpoint.files` of the file with the tensor.
    public var fileIndex: Int
    /// The range of bytes that a tensor's data occupies in its checkpoint file.
    public var byteRange: Range<Int>
    /// The order of a tensor's elements in its file, or nil if they are already in GGUF order.
    public var arrangement: Arrangement?
    /// The location of a quantized tensor's block scales, if its checkpoint stores them separately.
    public var scales: StoredScales?
    /// The location of an NVFP4 tensor's scales for whole matrices. They are 1 if this is nil.
    public var matrixScales: MatrixScales?
    /// The transform that converts a tensor's stored values to GGUF's convention as they are read.
    public var change = NumberChange.none

    /// Where a tensor's values and scales are: the index of each file, and the bytes in it.
    public var places: [(fileIndex: Int, byteRange: Range<Int>)] {
        let others = [scales, matrixScales?.divisor].compactMap { $0 }
        return [(fileIndex, byteRange)] + others.map { ($0.fileIndex, $0.byteRange) }
            + (matrixScales.map { [($0.fileIndex, $0.byteRange)] } ?? [])
    }

    /// The number of elements in each of a tensor's rows: its innermost dimension.
    public var columnCount: Int { shape[shape.count - 1] }
    /// The number of rows in a tensor: the product of all dimensions but the last, or 1 for a
    /// vector.
    public var rowCount: Int { shape.dropLast().reduce(1, *) }
    public var rowByteCount: Int {
        arrangement == nil && scales == nil
            ? byteRange.count / max(rowCount, 1) : type.byteCount(ofShape: [columnCount]) ?? 0
    }
}

extension TensorEntry {
    /// Whether the tensor belongs to no layer and to none of the modules around the layers, like a
    /// value head from training. No implementation's forward pass would read it.
    package var isForeign: Bool {
        !Self.modules.contains(name)
            && !["blk.", "layers.", "layer.", "encoder."].contains { name.contains($0) }
    }

    private static let modules = NamePatterns(
        "blk.* token_* position_embd.* output* dense* cls.* rope_* per_layer_* ple_* attn_rel_b.*",
        "nextn.* mtp.* lm_head.* model.norm.* model.embed_tokens.*")

    /// Throws if two tensors in a file overlap.
    static func requireNoOverlap(
        _ tensors: [TensorEntry], file: String
    ) throws(CheckpointError) {
        let sorted = tensors.filter { !$0.byteRange.isEmpty }.sorted {
            $0.byteRange.lowerBound < $1.byteRange.lowerBound
        }
        for (first, second) in zip(sorted, sorted.dropFirst())
        where first.byteRange.upperBound > second.byteRange.lowerBound {
            throw .tensor(
                file: file, name: second.name,
                expected: "its own byte range", found: "an overlap with '\(first.name)'")
        }
    }
}

/// A model's files, parsed into metadata and an index of tensors.
///
/// GGUF and safetensors checkpoints look the same through this type. Tensors have GGUF names,
/// metadata has GGUF keys, and Llama's query and key rows are permuted for interleaved RoPE.
public struct Checkpoint: Sendable {
    /// The file format of a checkpoint.
    public enum Format: String, Hashable, Sendable { case gguf, safetensors }

    public let format: Format
    /// The GGUF architecture name, such as `llama` or `qwen2`.
    public let architecture: String
    public let metadata: Metadata
    /// All of a checkpoint's tensors, in file order.
    public let tensors: [TensorEntry]
    public internal(set) var files: [NamedRegion]
    /// The tensors of a multimodal model's vision encoder, which `tensors` omits. They keep the
    /// names that they have in their file, without a leading `model.`.
    public internal(set) var visionTensors: [TensorEntry] = []
    /// The fields of `config.json` that mean nothing to transformers or to an import.
    public internal(set) var unknownFields: [String] = []
    /// The fields of `generation_config.json` among `unsupportedSettings`.
    var unsupportedFields: [String] = []
    /// The mmproj file that holds a GGUF model's vision encoder, if one has been attached.
    public internal(set) var projector: NamedRegion?
    /// How an import of this checkpoint stores its weight matrices.
    public var storagePolicy = StoragePolicy.compact
    /// Whether an import of this checkpoint includes a vision encoder, so that its layers must
    /// handle image tokens.
    public var includesVision = false
    /// Whether an import keeps the indexer of a latent attention model, which can do without one in
    /// a short context. A compatible import never does.
    public var includesIndexer = true
    /// Whether an import keeps the MTP layer, if there is one.
    public var includesMTPLayer = true
    /// The embedding and output head, if their values were compared to decide whether they are
    /// tied.
    private let comparedTensors: [TensorEntry]
    private let positions: [String: Int]

    init(
        format: Format, architecture: String, metadata: Metadata, tensors: [TensorEntry],
        files: [NamedRegion], comparedTensors: [TensorEntry] = []
    ) throws(CheckpointError) {
        guard tensors.count <= Limits.checkpointTensorCount else {
            throw .malformed(
                file: metadata.file, offset: 0,
                expected: "at most \(Limits.checkpointTensorCount) tensors",
                found: "\(tensors.count)")
        }
        var (tensors, metadata) = (tensors, metadata)
        let traits = ArchitectureTraits.resolve(architecture).traits
        if format == .gguf {
            MatrixScales.join(in: &tensors, areExpertsScaled: traits.expertsHaveNorms)
        }
        if traits.hasSingleBlocks {
            try SingleBlocks.join(&tensors, &metadata, architecture: architecture)
        }
        var positions: [String: Int] = [:]
        for (index, tensor) in tensors.enumerated() {
            let taken = positions.updateValue(index, forKey: tensor.name)
            guard taken == nil else {
                throw .tensor(
                    file: files[tensor.fileIndex].name, name: tensor.name,
                    expected: "one tensor with this name", found: "two")
            }
        }
        self.format = format
        self.architecture = architecture
        self.metadata = metadata
        self.tensors = tensors
        self.files = files
        self.comparedTensors = comparedTensors
        self.positions = positions
    }

    /// The tensors whose values, and not only their dimensions, determine a model's shape: RoPE
    /// frequency tables, and an embedding and output head that are tied if they are equal.
    public var shapingTensors: [TensorEntry] {
        comparedTensors + tensors.filter { $0.name.hasPrefix("rope_") }
    }

    /// Looks up a checkpoint's tensor by its GGUF name. Returns nil if there is none.
    public func tensor(_ name: String) -> TensorEntry? { positions[name].map { tensors[$0] } }

    /// Looks up a checkpoint's tensor by its GGUF name. Throws if it is missing or has a different
    /// shape.
    public func tensor(_ name: String, shape: [Int]) throws(CheckpointError) -> TensorEntry {
        let entry = try require(name)
        guard entry.shape == shape else {
            throw .tensor(
                file: files[entry.fileIndex].name, name: name,
                expected: "shape \(shape)", found: "\(entry.shape)")
        }
        return entry
    }

    /// Returns the end-of-sequence token IDs (`eos_token_id`) that lie within the vocabulary.
    public func endTokenIDs(vocabularySize: Int) throws(CheckpointError) -> [Int] {
        let ids = try metadata.integers("tokenizer.ggml.eos_token_id") ?? []
        return ids.map { Int($0) }.filter { (0..<vocabularySize).contains($0) }
    }

    /// Returns the contents of one of a checkpoint's files, or nil if none has that name.
    public func file(named name: String) -> Region? {
        files.first { $0.name == name }?.region
    }

    /// Returns the contents of one of a checkpoint's files, or nil if none has that name. Throws if
    /// the file is empty, a Git LFS pointer or a web page.
    public func content(ofFile name: String) throws(CheckpointError) -> Region? {
        guard let file = files.first(where: { $0.name == name }) else { return nil }
        try file.requireContent()
        return file.region
    }

    /// Parses the named JSON file, or returns nil if it is absent. Throws if it is not valid JSON.
    public func json(named name: String) throws(CheckpointError) -> JSONValue? {
        try files.first { $0.name == name }?.json()
    }

    /// Returns the name of the file that holds a tensor, for error messages.
    public func fileName(of name: String) -> String {
        tensor(name).map { files[$0.fileIndex].name } ?? metadata.file
    }

    /// Throws unless the tensor's element type is supported.
    public func requireDecodable(_ entry: TensorEntry) throws(CheckpointError) {
        guard !ElementType.decodable.contains(entry.type) else { return }
        throw .unsupported(
            file: files[entry.fileIndex].name, what: "element type of tensor '\(entry.name)'",
            found: entry.unknownType ?? entry.type.rawValue,
            supported: ElementType.decodable.map(\.rawValue))
    }

    /// The error to report for a model directory that has no safetensors weights.
    public var missingWeights: CheckpointError {
        OtherFiles.error(in: HuggingFaceFiles(files: files), without: "model.safetensors")
    }

    func require(_ name: String) throws(CheckpointError) -> TensorEntry {
        guard let entry = tensor(name) else {
            throw .tensor(
                file: metadata.file, name: name, expected: "a tensor with this name",
                found: "none among \(tensors.count)")
        }
        return entry
    }
}
