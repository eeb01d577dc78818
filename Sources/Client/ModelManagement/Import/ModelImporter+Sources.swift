import Circle
public import Downloads
import Identity
import Platform
import Primitives
public import Store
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
        var importer = self
        let name = options.name ?? ModelStore.usableName(model.name)
        (importer.options.name, importer.provenance.source) = (name, source(of: model))
        importer.provenance.sampling = model.parameters
        return try running {
            try importer.follow()
            try importer.claim(name)
            // Ollama's hashes don't cover an mmproj file from elsewhere.
            if options.projector == nil, let stored = try importer.unchangedModel(),
                let done = try completed(stored)
            {
                return done
            }
            notify(.fromOllama(unusedParts: model.unusedParts))
            try destination.read { try model.verify() }
            return try importer.importFiles(
                at: path,
                projectorPath: options.projectorChoice == .best ? model.files["projector"] : nil)
        }
    }

    /// Whether a plain pull of a stored model would change it. Nil if it has no source to ask, or
    /// was pulled with options. Only the list of its files is downloaded.
    public func hasUpdate(for model: StoredModel) throws -> Bool? {
        guard let known = model.record?.source else { return nil }
        let staging = try destination.staging()
        if let own = staging.ollamaModel(of: known) { return source(of: own).files != known.files }
        guard known.isPlain else { return nil }
        do {
            let remote = try staging.user.act { try startDownload(in: staging).find(known.name)[0] }
            guard !remote.isFromCache else { throw DataError("Hugging Face could not be asked.") }
            return source(of: remote).files.map { $0 != known.files }
                ?? (remote.commit != known.commit)
        } catch let error as DownloadError {
            throw ModelManagementError.downloadFailed(error, source: known.name, isCanceled: false)
        }
    }

    static func sourceName(ofOllamas name: String) -> String { "ollama-" + hash([name]).short }

    private func source(of model: OllamaModel) -> ModelRecord.Source {
        var source = ModelRecord.Source()
        source.name = Self.sourceName(ofOllamas: model.name)
        source.files = fingerprint(model.files.values.map(Files.name).sorted())
        return source
    }

    func source(of remote: RemoteModel) -> ModelRecord.Source {
        var source = ModelRecord.Source()
        // A URL may contain a secret.
        let isOnHub = ModelName.origin(remote.place) != nil && remote.place.isPlain
        source.name = isOnHub ? remote.place : "url-" + Self.hash([remote.place]).short
        if isOnHub, let current = remote.repository,
            current.lowercased() != source.repository.joined(separator: "/")
        {
            // The repository has been renamed.
            source.name = current + source.name.drop { $0 != "@" && $0 != ":" }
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
        return source
    }

    /// The stored model that was made from the very same files, after hashing its pieces.
    func unchangedModel() throws -> StoredModel? {
        guard let model = provenance.previous, let files = provenance.source.files,
            model.record?.source.files == files
        else { return nil }
        return try destination.change { directory in
            let store = ModelStore(in: directory)
            if !options.isVerified {
                notify(.verifying(model.manifest))
                store.verify(model.manifest.pieces)
            }
            if let known = model.record?.source, options.mayUpdate,
                known.name.lowercased() != provenance.source.name.lowercased(),
                provenance.source.isRevision(of: known)
            {
                try store.recordRevision(of: model.manifest, provenance)
            }
            return store.model(model.manifest.digest)
        }
    }

    /// Whether a stored model's layers belong on other computers: by choice, or for lack of room.
    func staysSpread(_ model: StoredModel) throws -> Bool {
        try options.spreads
            || destination.change {
                let store = ModelStore(in: $0)
                return store.missingByteCount(of: model.manifest.pieces) > store.spareByteCount
            }
    }

    /// Finishes the pull of an unchanged model without its files. Returns nil if they are needed,
    /// because neither this computer nor the user's others have some piece.
    func completed(_ model: StoredModel) throws -> ImportedModel? {
        guard !model.hasOptionalPiecesToo else {
            return options.spreads ? nil : ImportedModel(stored: model, wasWhole: true)
        }
        if try staysSpread(model) {
            let isWhole = try model.missingPieces.isSubset(of: others.pieces(of: model.manifest))
            return isWhole ? ImportedModel(stored: model, wasWhole: true) : nil
        }
        defer { report(.copyEnded) }
        try others.copy(model) { report(.copy(byteCount: $0, of: $1, model: model.manifest.name)) }
        let copied = try destination.change { ModelStore(in: $0).model(model.manifest.digest) }
        return copied?.hasOptionalPiecesToo == true
            ? ImportedModel(stored: model, wasWhole: false) : nil
    }

    private func fingerprint(_ lines: [String]) -> Digest {
        Self.hash(lines + ["\(options.includesVision) \(options.isCompatible)"])
    }

    private static func hash(_ lines: [String]) -> Digest {
        Digest.of(Array(lines.joined(separator: "\n").utf8), for: .chunk)
    }
}

extension ImportedModel {
    init(stored model: StoredModel, wasWhole: Bool) {
        self.init(
            manifest: model.manifest, origin: .store(wasWhole: wasWhole), start: SystemClock.now())
    }
}
