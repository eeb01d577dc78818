import Checkpoints
import Identity
import JSON
import Platform
import Primitives
import Tokenizers
import Transformers

/// For each piece of a downloaded model, a hash of all that it is made from: the published hashes
/// of its tensors' files, their places there, and the settings that steer the conversion. Pieces
/// with equal inputs are equal. `manifests/DIGEST.inputs` has one hash on each line.
struct PieceInputs: Sendable {
    /// The inputs of the first piece without the tokenizer, with which it ends.
    private(set) var ends: Digest?
    /// Nil for a piece from a file without a published hash.
    private(set) var pieces: [Digest?] = []

    init() {}

    init(_ builder: ModelBuilder, tokenizer: TokenizerModel, fileHashes: [String: String]) {
        let checkpoint = builder.checkpoint
        let settings = Self.settings(of: builder, fileHashes)
        // A reranker's head and a vision encoder look up tokens by name.
        let vocabulary = Digest.of(Array(tokenizer.tokens.joined(separator: [0])), for: .chunk)
        pieces = builder.pieceByteCounts.indices.map { index in
            var lines = [
                settings.description, index == builder.visionIndex ? "vision" : "\(index)",
            ]
            if index == 0 || index == builder.visionIndex { lines.append(vocabulary.description) }
            for tensor in builder.tensors(of: index) {
                for (file, range) in tensor.places {
                    guard let hash = fileHashes[checkpoint.files[file].name] else { return nil }
                    lines.append("\(tensor.name) \(hash) \(range.lowerBound) \(range.upperBound)")
                }
            }
            return Self.hash(lines)
        }
        ends = pieces[0]
        pieces[0] = ends.map { Digest.of($0.bytes + tokenizer.encode(), for: .chunk) }
    }

    private static func settings(of builder: ModelBuilder, _ fileHashes: [String: String]) -> Digest
    {
        let checkpoint = builder.checkpoint
        let ignored = NamePatterns("general.* tokenizer.* split.* quantize.*")
        let keys = checkpoint.metadata.keys.filter { !ignored.contains($0) }.sorted()
        let configurations = fileHashes.filter { name, _ in
            name.hasSuffix("config.json")
                && !NamePatterns("config.json tokenizer_* generation_*").contains(name)
        }
        let shape = Digest.of(builder.encodedShape(includingVision: false) ?? [], for: .chunk)
        return hash(
            ["\(shape) \(checkpoint.storagePolicy == .compatible) \(checkpoint.includesIndexer)"]
                + keys.map { "\($0) \(checkpoint.metadata[$0]?.text ?? "")" }
                + configurations.map { "\($0) \($1)" }.sorted()
                + fields(of: (try? checkpoint.json(named: "config.json")) ?? .null))
    }

    /// The fields of `config.json`, except those that publishers often change and that steer no
    /// conversion of weights.
    private static func fields(of json: JSONValue) -> [String] {
        guard let object = json.object else { return [JSONText.of(json)] }
        let ignored = NamePatterns("_* *_version use_cache bos_token_id eos_token_id")
        return object.keys.filter { !ignored.contains($0) }.sorted().flatMap {
            ["\($0) {"] + fields(of: json[$0] ?? .null) + ["}"]
        }
    }

    private static func hash(_ lines: [String]) -> Digest {
        Digest.of(Array(lines.joined(separator: "\n").utf8), for: .chunk)
    }

    // MARK: storage

    /// Reads the inputs of a stored model. A damaged line only matches nothing.
    init(of model: Digest, in store: ModelStore) {
        let bytes =
            (try? Files.read("\(store.manifestsPath)/\(model).inputs", limit: 1 << 20)) ?? []
        let hashes = String(decoding: bytes, as: UTF8.self).split(separator: "\n").map { line in
            Bytes32(hexadecimal: line).map { Digest($0) }
        }
        (ends, pieces) = (hashes.first ?? nil, Array(hashes.dropFirst()))
    }

    /// Saves the inputs of a stored model. Without them, an update merely downloads more.
    func keep(for model: Digest, in store: ModelStore) {
        guard !pieces.isEmpty else { return }
        let text = ([ends] + pieces).map { ($0?.description ?? "-") + "\n" }.joined()
        try? Files.write(
            Array(text.utf8), to: "\(store.manifestsPath)/\(model).inputs", mode: .inherited,
            isDurable: false, isShared: true)
    }
}

extension MetadataValue {
    fileprivate var text: String {
        switch self {
        case .string(let text), .unreadable(let text): text
        case .integer(let number): "\(number)"
        case .double(let number): "\(number)"
        case .bool(let value): "\(value)"
        case .strings(let all): all.joined(separator: ",")
        case .integers(let all): all.map { "\($0)" }.joined(separator: ",")
        case .doubles(let all): all.map { "\($0)" }.joined(separator: ",")
        case .bools(let all): all.map { "\($0)" }.joined(separator: ",")
        case .arrays(let all): all.map(\.text).joined(separator: ";")
        }
    }
}
