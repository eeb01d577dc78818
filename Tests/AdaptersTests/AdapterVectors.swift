import Adapters
import Checkpoints
import Foundation
import JSON
import ModelFiles
import Tensors
import TestVectors
import Testing
import Transformers

/// The tiny models in `adapters.json`, the adapters that PEFT saved for them, and PEFT's logits.
struct AdapterVectors: Decodable {
    struct Case: Decodable {
        let model: String
        let logits: [Float]
        let files: [String: Data]
    }

    let tokens: [Int]
    let models: [String: [String: Data]]
    let adapters: [String: Case]

    private static let loaded = Result { try VectorFiles.load(Self.self, "adapters.json") }
    static var shared: Self { get throws { try loaded.get() } }
}

/// A model's shape and pieces in memory.
struct ModelPieces: Equatable {
    var shape: ModelShape
    var pieces: [[UInt8]]

    /// Converts one of the models in the vectors.
    static func named(_ name: String) throws -> ModelPieces {
        let files = try #require(try AdapterVectors.shared.models[name]).map {
            NamedRegion(name: $0, region: Region(Array($1)))
        }
        let builder = try PieceBuilder(
            SafetensorsDirectory.open(files, name: name), tokenizerBytes: Array("words".utf8))
        return ModelPieces(
            shape: builder.shape, pieces: try (0..<builder.pieceCount).map { try builder.build($0) }
        )
    }

    func layout(_ index: Int) throws -> PieceLayout {
        try .piece(index, of: shape, header: Array(pieces[index].prefix(64)))
    }

    func merge(_ adapter: AdapterFile, encoder: [UInt8]? = nil) throws -> AdapterMerge {
        try AdapterMerge(
            adapter, into: shape, layouts: try pieces.indices.map(layout),
            encoder: encoder.map { piece in (pieces.count, { WeightBytes(copying: piece) }) })
    }

    /// Merges an adapter, streaming the pieces in parts of a size that no section is aligned to.
    func merging(_ adapter: AdapterFile) throws -> ModelPieces {
        let merge = try merge(adapter)
        let merged = try pieces.enumerated().map { index, piece in
            var bytes: [UInt8] = []
            try merge.build(
                index,
                base: { take in
                    for start in stride(from: 0, to: piece.count, by: 333) {
                        take(Array(piece[start...].prefix(333)))
                    }
                }, { bytes += $0 })
            return bytes
        }
        return ModelPieces(shape: merge.shape, pieces: merged)
    }

    /// The largest difference between the model's logits for the vectors' tokens and others.
    func distance(to expected: [Float]) throws -> Float {
        let tokens = try AdapterVectors.shared.tokens
        var run = LocalRun(
            try LocalModel(shape: shape, pieces: pieces.map { WeightBytes(copying: $0) }),
            kernels: Kernels(level: .detected), positionCount: tokens.count,
            rowCountMaximum: tokens.count)
        run.append(tokens[...])
        return zip(run.logits(row: tokens.count - 1), expected).map { abs($0 - $1) }.max() ?? 0
    }
}

/// An editable copy of a PEFT adapter's configuration and tensors.
struct PEFTFiles {
    struct Tensor: Equatable {
        var shape: [Int]
        var values: [Float]
    }

    var configuration: JSONObject
    var tensors: [String: Tensor] = [:]

    init(_ name: String) throws {
        let files = try #require(try AdapterVectors.shared.adapters[name]).files
        try self.init(
            configuration: Array(files["adapter_config.json"] ?? Data()),
            safetensors: Array(files["adapter_model.safetensors"] ?? Data()))
    }

    init(configuration: [UInt8], safetensors: [UInt8]) throws {
        self.configuration = try #require(try JSONValue(parsing: configuration).object)
        let file = try Checkpoint(safetensors: region(safetensors)) { _ in false }
        for tensor in file.tensors {
            tensors[tensor.name] = Tensor(shape: tensor.shape, values: try file.floats(tensor.name))
        }
    }

    mutating func set(_ key: String, _ json: String) throws {
        configuration.set(try JSONValue(parsing: Array(json.utf8)), for: key)
    }

    mutating func rename(_ text: String, _ other: String) {
        tensors = Dictionary(
            uniqueKeysWithValues: tensors.map { ($0.replacing(text, with: other), $1) })
    }

    /// Adds a tensor that has one value throughout, given its name within the base model.
    mutating func add(_ name: String, _ shape: [Int], _ value: Float = 1) {
        tensors["base_model.model." + name] = Tensor(
            shape: shape, values: Array(repeating: value, count: shape.reduce(1, *)))
    }

    var safetensors: [UInt8] {
        var (entries, data): ([String], [UInt8]) = ([], [])
        for (name, tensor) in tensors.sorted(by: { $0.key < $1.key }) {
            let offsets = [data.count, data.count + 4 * tensor.values.count]
            data += tensor.values.flatMap { GGUFBuilder.integer($0.bitPattern) }
            entries.append(
                #""\#(name)":{"dtype":"F32","shape":\#(tensor.shape),"data_offsets":\#(offsets)}"#)
        }
        return DirectoryBuilder.file(header: "{\(entries.joined(separator: ","))}", data)
    }

    func open(droppingLast byteCount: Int = 0) throws -> AdapterFile {
        try AdapterFile(
            configuration: region(Array(JSONText.of(.object(configuration)).utf8)),
            safetensors: region(safetensors.dropLast(byteCount)))
    }
}

func region(_ bytes: [UInt8]) -> NamedRegion { NamedRegion(name: "file", region: Region(bytes)) }

extension AdapterVectors.Case {
    func file(_ name: String) throws -> NamedRegion { region(Array(try #require(files[name]))) }

    func peft() throws -> AdapterFile {
        try AdapterFile(
            configuration: try file("adapter_config.json"),
            safetensors: try file("adapter_model.safetensors"))
    }
}

func vector(_ name: String) throws -> AdapterVectors.Case {
    try #require(try AdapterVectors.shared.adapters[name])
}

/// The adapters of every projection, one for each architecture that can be trained.
let wholeAdapters = [
    "llama", "mistral", "ministral3", "smollm3", "qwen2", "qwen3", "granite", "gemma", "gemma2",
    "gemma3_text",
]
