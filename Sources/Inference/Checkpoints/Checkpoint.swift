public import JSON
import Primitives

/// Where a tensor is and how its numbers are written.
public struct TensorEntry: Hashable, Sendable {
    /// GGUF's name for it (`blk.3.attn_q.weight`), whatever the file calls it.
    public var name: String
    /// Outermost dimension first: rows, columns. Never empty; a tensor without numbers has a 0.
    public var shape: [Int]
    public var type: ElementType
    /// How its file calls a type that is not known here.
    public var unknownType: String?
    /// Which of `Checkpoint.files` holds it.
    public var fileIndex: Int
    /// Its bytes, from the start of that file.
    public var byteRange: Range<Int>
    /// Where its numbers are among those in `byteRange`; nil where they are in order.
    public var arrangement: Arrangement?
    /// The scales of its blocks, where `byteRange` has none.
    public var scales: StoredScales?
    /// What makes its numbers of those in the file.
    public var change = NumberChange.none

    /// Numbers in a row: the innermost dimension.
    public var columnCount: Int { shape[shape.count - 1] }
    /// Rows over all outer dimensions; 1 for a vector.
    public var rowCount: Int { shape.dropLast().reduce(1, *) }
    public var rowByteCount: Int {
        arrangement == nil && scales == nil
            ? byteRange.count / max(rowCount, 1) : type.byteCount(ofShape: [columnCount]) ?? 0
    }
}

extension TensorEntry {
    /// Throws where two tensors of one file share a byte.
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
                expected: "bytes of its own", found: "some that belong to '\(first.name)'")
        }
    }
}

/// A model's files: its metadata, and where its tensors are.
///
/// Both formats look the same from here: tensors have GGUF's names, llama's query and key rows are
/// grouped for neighbouring pairs, metadata has GGUF's keys.
public struct Checkpoint: Sendable {
    public enum Format: String, Hashable, Sendable { case gguf, safetensors }

    public let format: Format
    /// Which forward pass it needs: `llama`, `qwen2`, ...
    public let architecture: String
    public let metadata: Metadata
    /// In the order of the files.
    public let tensors: [TensorEntry]
    public let files: [NamedRegion]
    private let positions: [String: Int]

    init(
        format: Format, architecture: String, metadata: Metadata, tensors: [TensorEntry],
        files: [NamedRegion]
    ) throws(CheckpointError) {
        guard tensors.count <= Limits.checkpointTensorCount else {
            throw .malformed(
                file: metadata.file, offset: 0,
                expected: "at most \(Limits.checkpointTensorCount) tensors",
                found: "\(tensors.count)")
        }
        var positions: [String: Int] = [:]
        for (index, tensor) in tensors.enumerated() {
            let taken = positions.updateValue(index, forKey: tensor.name)
            guard taken == nil else {
                throw .tensor(
                    file: files[tensor.fileIndex].name, name: tensor.name,
                    expected: "one tensor of this name", found: "two")
            }
        }
        self.format = format
        self.architecture = architecture
        self.metadata = metadata
        self.tensors = tensors
        self.files = files
        self.positions = positions
    }

    /// The tensor of this name, or nil.
    public func tensor(_ name: String) -> TensorEntry? { positions[name].map { tensors[$0] } }

    /// The tensor of this name, which must have this shape.
    public func tensor(_ name: String, shape: [Int]) throws(CheckpointError) -> TensorEntry {
        let entry = try require(name)
        guard entry.shape == shape else {
            throw .tensor(
                file: files[entry.fileIndex].name, name: name,
                expected: "shape \(shape)", found: "\(entry.shape)")
        }
        return entry
    }

    /// The ids that end a text (`eos_token_id`), as far as a vocabulary of this size has them.
    public func endTokenIDs(vocabularySize: Int) throws(CheckpointError) -> [Int] {
        let ids = try metadata.integers("tokenizer.ggml.eos_token_id") ?? []
        return ids.map { Int($0) }.filter { (0..<vocabularySize).contains($0) }
    }

    /// The file of this name, or nil.
    public func file(named name: String) -> Region? {
        files.first { $0.name == name }?.region
    }

    /// The file of this name, or nil. Throws where something else stands in its place.
    public func content(ofFile name: String) throws(CheckpointError) -> Region? {
        guard let file = files.first(where: { $0.name == name }) else { return nil }
        try file.requireContent()
        return file.region
    }

    /// The JSON file of this name, or nil. Throws where it is none.
    public func json(named name: String) throws(CheckpointError) -> JSONValue? {
        try files.first { $0.name == name }?.json()
    }

    /// The file that holds the tensor of this name, for messages.
    public func fileName(of name: String) -> String {
        tensor(name).map { files[$0.fileIndex].name } ?? metadata.file
    }

    /// Throws unless the tensor's type is one whose numbers this program reads.
    public func requireDecodable(_ entry: TensorEntry) throws(CheckpointError) {
        guard !ElementType.decodable.contains(entry.type) else { return }
        throw .unsupported(
            file: files[entry.fileIndex].name, what: "element type of tensor '\(entry.name)'",
            found: entry.unknownType ?? entry.type.rawValue,
            supported: ElementType.decodable.map(\.rawValue))
    }

    /// The error for a folder without weights.
    public var missingWeights: CheckpointError {
        OtherFiles.error(in: HuggingFaceFiles(files: files), without: "model.safetensors")
    }

    func require(_ name: String) throws(CheckpointError) -> TensorEntry {
        guard let entry = tensor(name) else {
            throw .tensor(
                file: metadata.file, name: name, expected: "a tensor of this name",
                found: "none among \(tensors.count)")
        }
        return entry
    }
}
