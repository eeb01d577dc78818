import Adapters
import Checkpoints
import Downloads
import Platform
import Primitives
import Store
import Wire

/// Stores a model with a LoRA adapter merged into it.
struct AdapterImport {
    private let adapter: AdapterFile
    private let name: String
    private let importer: ModelImporter

    /// Opens the adapter in an import's options, downloading it if necessary. Returns nil if they
    /// have none.
    init?(_ importer: ModelImporter) throws {
        guard let word = importer.options.adapter else { return nil }
        guard let name = importer.options.name else { throw ModelManagementError.mergeNeedsName }
        (self.name, self.importer) = (name, importer)
        guard !Self.isLocal(word) else {
            adapter = try importer.destination.read { try AdapterFiles.open(word) }
            return
        }
        let staging = try importer.destination.staging()
        adapter = try staging.user.act {
            let files = try Self.download(word, to: staging, report: importer.report)
            // The open adapter's memory mapping outlives its files.
            defer { files.remove() }
            return try AdapterFiles.open(files.path)
        }
    }

    /// Whether an adapter's name is a path. One that starts with an existing directory is, so that
    /// a mistyped path is not sent to Hugging Face.
    private static func isLocal(_ word: String) -> Bool {
        let words = word.split(separator: "/")
        return ModelReference.isFile(word) || words.count < 2
            || ModelFiles.isThere(String(words[0]))
    }

    private static func download(
        _ word: String, to staging: DownloadStaging, report: @escaping (ImportEvent) -> Void
    ) throws -> DownloadedModel {
        defer { report(.downloadEnded(.adapter)) }
        do {
            let download = try ModelDownload(
                into: staging.directory, environment: staging.environment, now: SystemClock.now,
                refusal: { path in
                    (try? ModelFiles.open(path).requireTextModel()) == nil
                        ? nil : "It is a whole model, so get it without --adapter."
                }
            ) { event in
                report(.download(event, of: .adapter))
                return true
            }
            return try download.runForAdapter(word)
        } catch {
            throw ModelManagementError.adapterUnavailable(word, cause: error)
        }
    }

    // MARK: merging

    /// Throws if the adapter doesn't fit the text part of a model that has yet to be downloaded.
    func requireFit(_ outline: ModelOutline, of source: String) throws {
        do {
            _ = try AdapterMerge(
                adapter, into: outline.shape, layouts: outline.layouts, encoder: nil)
        } catch {
            throw ModelManagementError.adapterMismatch(base: source, cause: error)
        }
    }

    /// Merges the adapter into the model that `word` names: a stored one, or else files.
    func merge(into word: String) throws -> ImportedModel {
        let stored = try importer.destination.change { directory -> MergedModel.Base? in
            guard !ModelReference.isPath(word) else { return nil }
            let store = ModelStore(visibleIn: directory)
            if let model = try store.uniqueModel(matching: word) { return .stored(model, store) }
            return EmbeddedModel.isMeant(by: word)
                ? .checkpoint(try EmbeddedModel.checkpoint()) : nil
        }
        guard let stored else {
            guard
                try ModelReference.isPath(word)
                    || importer.destination.read({ ModelFiles.isThere(word) })
            else {
                throw ModelManagementError.baseNotFound(word)
            }
            return try merge(intoFilesAt: word, projectorPath: nil)
        }
        guard importer.options.projector == nil, importer.options.includesVision else {
            throw ModelManagementError.optionsNeedFiles
        }
        return try merge(into: stored, files: nil)
    }

    /// Merges the adapter into a model's files.
    ///
    /// - Parameter projectorPath: the mmproj file that was downloaded with the model, if any.
    func merge(intoFilesAt path: String, projectorPath: String?) throws -> ImportedModel {
        let opened = try importer.destination.read {
            try importer.open(path, projectorPath: projectorPath)
        }
        let checkpoint = try importer.prepared(opened, name: nil)
        return try merge(into: .checkpoint(checkpoint), files: checkpoint)
    }

    private func merge(into base: MergedModel.Base, files: Checkpoint?) throws -> ImportedModel {
        let start = SystemClock.now()
        try importer.others.borrowNamesake(name)
        let model = try importer.destination.change { _ in try MergedModel(adapter, into: base) }
        let manifest = try importer.convert { directory, handOff in
            try ModelStore(in: directory).importModel(
                model, name: name, keys: try directory.keys(), handOff: handOff,
                progress: { importer.report(.conversion($0)) })
        }
        return ImportedModel(
            manifest: manifest, origin: .merge(model, adapter, baseFiles: files), start: start)
    }
}
