public import Adapters
public import Checkpoints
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
        /// An adapter and a base model. `baseFiles` is nil if the base was stored or built in.
        indirect case merge(MergedModel, AdapterFile, baseFiles: Checkpoint?)
    }

    public let manifest: ModelManifest
    public let origin: Origin
    /// When the conversion began, or for a streamed model its download.
    public let start: Instant
}

/// Adds models to a store: from files, from a download, or by merging an adapter. It blocks the
/// calling thread, on which it also reports.
public struct ModelImporter {
    var options: ImportOptions
    var provenance = Provenance()
    let destination: any ImportDestination
    let isCanceled: () -> Bool
    let report: (ImportEvent) -> Void

    /// - Parameter isCanceled: stops a model's download, which then saves its progress.
    public init(
        options: ImportOptions, into destination: any ImportDestination,
        isCanceled: @escaping () -> Bool, report: @escaping (ImportEvent) -> Void
    ) {
        self.options = options
        self.destination = destination
        self.isCanceled = isCanceled
        self.report = report
    }

    /// Imports the model at a path. With an adapter, `source` may also name a stored model.
    public func importModel(_ source: String) throws -> ImportedModel {
        try reportingDamage {
            try AdapterImport(self)?.merge(into: source)
                ?? importFiles(at: source, projectorPath: nil)
        }
    }

    /// - Parameter projectorPath: the mmproj file that was downloaded with the model, if any.
    func importFiles(at path: String, projectorPath: String?) throws -> ImportedModel {
        let (opened, source) = try destination.read {
            (try open(path, projectorPath: projectorPath), ModelFiles.Source(path))
        }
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

    func notify(_ notice: ImportNotice) { report(.notice(notice)) }

    /// Opens a model's files with the vision encoder that the options select.
    func open(_ path: String, projectorPath: String?) throws -> Checkpoint {
        try ModelFiles.open(
            path, vision: options.visionSource(downloaded: projectorPath), notify: notify)
    }

    /// Returns a checkpoint with the storage policy for its import under `name`.
    func prepared(_ checkpoint: Checkpoint, name: String?) throws -> Checkpoint {
        try destination.change {
            let store = ModelStore(in: $0)
            if let previous = provenance.previous {
                try store.requireWorkingChats(in: checkpoint, replacing: previous.manifest)
            }
            return store.prepared(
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
