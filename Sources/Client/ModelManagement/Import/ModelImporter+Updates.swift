import Circle
public import Downloads
import Identity
import Platform
import Primitives
import Store
import Wire

/// Compares what is published with what is stored, so that a repeated pull does only what is new.
extension ModelImporter {
    /// The files whose changes leave a model's weights as they are.
    private static let chatFiles = [
        "tokenizer_config.json", "special_tokens_map.json", "generation_config.json",
        "chat_template",
    ]

    /// Imports a model that Ollama has, or updates an earlier import of it.
    public func importModel(_ model: OllamaModel) throws -> ImportedModel {
        guard let path = model.files["model"], model.files["adapter"] == nil, options.adapter == nil
        else {
            throw DataError(
                "Ollama's \(model.name) is not a single GGUF model: it has an adapter, or its "
                    + "weights are elsewhere. Pull the model from Hugging Face instead.")
        }
        var source = ModelRecord.Source()
        source.name = "ollama-" + Self.hash([model.name]).short
        source.files = fingerprint(model.files.values.map(Files.name).sorted())
        var importer = self
        importer.options.name = options.name ?? ModelStore.usableName(model.name)
        try importer.follow(source) { _, _ in false }
        importer.provenance.sampling = model.parameters
        return try reportingDamage {
            if let stored = try importer.unchangedModel(), stored.hasOptionalPiecesToo {
                return ImportedModel(unchanged: stored)
            }
            notify(.fromOllama(hasSystemMessage: model.files["system"] != nil))
            try destination.read { try model.verify() }
            return try importer.importFiles(
                at: path,
                projectorPath: options.projectorChoice == .best ? model.files["projector"] : nil)
        }
    }

    /// Notes where a download comes from, and which stored model it would update.
    mutating func follow(_ remote: RemoteModel) throws {
        var source = ModelRecord.Source()
        // A URL may contain a secret.
        let isOnHub = ModelName.origin(remote.place) != nil && remote.place.isPlain
        source.name = isOnHub ? remote.place : "url-" + Self.hash([remote.place]).short
        let asked = source
        if isOnHub, let current = remote.repository, repository(current) != repository(asked.name) {
            // The repository has been renamed.
            source.name = current + asked.name.drop { $0 != "@" && $0 != ":" }
        }
        source.commit = isOnHub ? remote.commit : ""
        source.isPlain = isOnHub && options.includesVision && options.projector == nil
        if let files = remote.identities, !options.hasLocalFile {
            let weights = files.filter {
                !Self.chatFiles.contains(where: $0.name.contains) || !remote.isFolder
            }
            source.files = fingerprint(files.flatMap { [$0.name, $0.identity] })
            source.weights = fingerprint(weights.flatMap { [$0.name, $0.identity] })
        }

        // A file can be asked for in several ways.
        try follow(source) { model, store in
            let known = store.record(of: model).source
            return asked.isRevision(of: known)
                || repository(known.name) == repository(source.name)
                    && (known.files != nil && known.files == source.files
                        || known.name == ModelName.origin(remote.source)
                        || store.models(fromFile: remote.fileName ?? "").contains {
                            $0.manifest == model.manifest
                        })
        }
        // An old snapshot in a cache must not replace a later revision.
        if remote.isFromCache, provenance.previous?.record?.source.files != source.files {
            provenance.previous = nil
        }
    }

    private mutating func follow(
        _ source: ModelRecord.Source, or isSame: (StoredModel, ModelStore) -> Bool
    ) throws {
        provenance.source = source
        provenance.previous = try destination.change { [name = options.name] directory in
            let store = ModelStore(in: directory)
            let found = store.currentModels().filter {
                let record = store.record(of: $0)
                return (name.map { $0 == record.name } ?? !record.isKeptApart(from: source))
                    && (source.isRevision(of: record.source) || isSame($0, store))
            }.sorted { $0.storedAt < $1.storedAt }
            return found.last { store.record(of: $0).source.name == source.name } ?? found.last
        }
        options.name = provenance.previous?.manifest.name ?? options.name
    }

    /// The stored model that was made from the very same files, after hashing its pieces.
    func unchangedModel() throws -> StoredModel? {
        guard let model = provenance.previous, let files = provenance.source.files,
            model.record?.source.files == files, !options.spreads
        else { return nil }
        return try destination.change { directory in
            let store = ModelStore(in: directory)
            if !options.isVerified {
                notify(.verifying(model.manifest))
                store.verify(model.manifest.pieces)
            }
            return store.model(model.manifest.digest)
        }
    }

    /// Runs an import, and tells the user of the damaged pieces that it has come across.
    func reportingDamage(_ body: () throws -> ImportedModel) throws -> ImportedModel {
        var watch = try destination.change { DamageWatch(ModelStore(in: $0)) }
        defer {
            try? destination.change { directory in
                guard case let count = watch.takeNews().count, count > 0 else { return }
                notify(.damaged(pieceCount: count, disk: ModelStore(in: directory).diskName))
            }
        }
        return try body()
    }

    private func fingerprint(_ lines: [String]) -> Digest {
        Self.hash(lines + ["\(options.includesVision) \(options.isCompatible)"])
    }

    private static func hash(_ lines: [String]) -> Digest {
        Digest.of(Array(lines.joined(separator: "\n").utf8), for: .chunk)
    }
}

/// The owner and the name of a source's repository, in lowercase.
private func repository(_ source: String) -> [String] {
    source.lowercased().split(whereSeparator: "/:@".contains).prefix(2).map(String.init)
}

extension ModelRecord {
    /// Whether the user has pulled another revision under a name of its own, to keep it.
    fileprivate func isKeptApart(from wanted: Source) -> Bool {
        source.name.contains("@") && source.name != wanted.name && previous == nil
            && name.lowercased() != repository(source.name).last
    }
}

extension ImportedModel {
    init(unchanged model: StoredModel) {
        let origin = Origin.store(wasWhole: model.hasOptionalPiecesToo)
        self.init(manifest: model.manifest, origin: origin, start: SystemClock.now())
    }
}
