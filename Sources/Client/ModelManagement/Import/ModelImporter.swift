public import Adapters
public import Checkpoints
public import Circle
import Identity
import Platform
public import Primitives
public import Store
public import Wire

/// A model that an import has added to the store.
public struct ImportedModel {
    /// What an imported model was made from.
    public enum Origin {
        /// The stored model was up to date, apart from any pieces that it lacked.
        case store(wasWhole: Bool)
        indirect case files(Checkpoint)
        /// A directory that `bored model export` wrote.
        case export
        /// An adapter and a base model. `baseFiles` is nil if the base was stored or built in.
        indirect case merge(MergedModel, AdapterFile, baseFiles: Checkpoint?)
    }

    public let manifest: ModelManifest
    public let origin: Origin
    /// What the name meant before the import.
    public var previous: ModelRecord?
    /// When the conversion began, or for a streamed model its download.
    public let start: Instant
}

/// Adds models to a store: from files, from a download, or by merging an adapter. It blocks the
/// calling thread, on which it also reports.
public struct ModelImporter {
    var options: ImportOptions
    var provenance = Provenance()
    /// Whether the source's files come from a cache, because the hub could not be asked.
    var isOutOfDate = false
    let others: OtherComputers
    let destination: any ImportDestination
    let isCanceled: () -> Bool
    let report: (ImportEvent) -> Void

    /// - Parameter isCanceled: stops a model's download, which then saves its progress.
    public init(
        options: ImportOptions, into destination: any ImportDestination,
        isCanceled: @escaping () -> Bool, report: @escaping (ImportEvent) -> Void
    ) {
        self.options = options
        (self.destination, others) = (destination, OtherComputers(destination))
        self.isCanceled = isCanceled
        self.report = report
    }

    /// Imports the model at a path, or updates the one that was imported from there. With an
    /// adapter, `path` may also name a stored model.
    public func importModel(_ path: String) throws -> ImportedModel {
        try running {
            if let adapter = try AdapterImport(self) { return try adapter.merge(into: path) }
            var importer = self
            if let export = try destination.read({ try ModelExport.open(path) }) {
                return try importer.restore(export)
            }
            let node = try destination.change { try $0.keys().id }
            importer.provenance.source = try destination.read { .init(path: path, on: node) }
            return try importer.importFiles(at: path, projectorPath: nil)
        }
    }

    /// Runs an import, and tells the user of the damaged pieces that it has come across.
    func running(_ body: () throws -> ImportedModel) throws -> ImportedModel {
        var watch = try destination.change { DamageWatch(ModelStore(in: $0)) }
        defer {
            others.returnNamesakes()
            try? destination.change { directory in
                guard case let count = watch.takeNews().count, count > 0 else { return }
                notify(.damaged(pieceCount: count, disk: ModelStore(in: directory).diskName))
            }
        }
        let records = try destination.change { ModelStore(in: $0).currentModels().map(\.record) }
        var model = try body()
        model.previous = records.compactMap(\.self).first { $0.name == model.manifest.name }
        return model
    }

    /// - Parameter projectorPath: the mmproj file that was downloaded with the model, if any.
    mutating func importFiles(at path: String, projectorPath: String?) throws -> ImportedModel {
        let (opened, source) = try destination.read {
            (try open(path, projectorPath: projectorPath), ModelFiles.Source(path))
        }
        // Files that have not changed are no update, and share the stored model's pieces.
        let stored = try destination.change { directory in
            source.flatMap { ModelStore(in: directory).model(from: $0) }?.manifest.name
        }
        let name = options.name ?? ModelStore.name(of: opened)
        if stored != name { try claim(name) }
        let checkpoint = try prepared(opened, name: options.name)
        let start = SystemClock.now()
        let manifest = try convert { directory, handOff in
            try ModelStore(in: directory).importModel(
                checkpoint, name: options.name, keys: try directory.keys(), isNameUnique: true,
                source: source, provenance: provenance, handOff: handOff,
                progress: { report(.conversion($0)) })
        }
        return ImportedModel(manifest: manifest, origin: .files(checkpoint), start: start)
    }

    private mutating func restore(_ export: ModelExport) throws -> ImportedModel {
        guard options.projector == nil, options.includesVision else {
            throw ModelManagementError.optionsNeedFiles
        }
        provenance.source = export.source
        try claim(options.name ?? export.manifest.name)
        let start = SystemClock.now()
        let manifest = try convert { directory, handOff in
            try ModelStore(in: directory).importModel(
                export, name: options.name, keys: try directory.keys(), provenance: provenance,
                handOff: handOff, progress: { report(.conversion($0)) })
        }
        return ImportedModel(manifest: manifest, origin: .export, start: start)
    }

    func notify(_ notice: ImportNotice) { report(.notice(notice)) }

    /// Opens a model's files with the vision encoder that the options select.
    func open(_ path: String, projectorPath: String?) throws -> Checkpoint {
        try ModelFiles.open(
            path, vision: options.visionSource(downloaded: projectorPath), notify: notify)
    }

    /// Returns a checkpoint with the storage policy for its import under `name`.
    func prepared(_ checkpoint: Checkpoint, name: String?) throws -> Checkpoint {
        try requireWorkingUpdate(checkpoint)
        return try destination.change {
            ModelStore(in: $0).prepared(
                checkpoint, name: name, isCompatible: options.isCompatible, notify: notify)
        }
    }

    /// Runs a conversion of whole files, and spreads its pieces if necessary.
    func convert(
        _ body: (DataDirectory, _ handOff: (ImportPlan) throws -> PieceHandOff?) throws ->
            SignedManifest
    ) throws -> ModelManifest {
        try destination.change { directory in
            var spreader: PieceSpreader?
            let signed: SignedManifest
            do {
                report(.conversionBegan)
                defer { report(.conversionEnded) }
                signed = try body(directory) { plan in
                    spreader = try startSpreading(plan, from: directory)
                    return spreader?.place
                }
            }
            if let spreader { notify(.spread(holders: try spreader.finish(signed))) }
            return signed.manifest
        }
    }

    /// Prepares to spread a model if the options ask for it or the local disk has no room for all
    /// of it. Returns nil to keep it here, which is also the only choice without other computers.
    func startSpreading(_ plan: ImportPlan, from directory: DataDirectory) throws -> PieceSpreader?
    {
        guard options.spreads || !plan.hasRoomForAll else { return nil }
        do {
            return try PieceSpreader(plan, in: directory, connect: destination.visitCircle)
        } catch  where !options.spreads {
            return nil
        }
    }
}
