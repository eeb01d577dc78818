public import Circle
import Identity
import JSON
public import Platform
public import Primitives
import Transformers
public import Wire

/// What an import knows about a model beyond its files.
public struct Provenance: Sendable {
    public var source = ModelRecord.Source()
    /// The stored model whose name the import may take.
    public var previous: StoredModel?
    /// Sampling settings as a JSON object, in place of those in the files.
    public var sampling: String?
    /// The published hash of each of the model's files, by name.
    public var fileHashes: [String: String] = [:]
    /// Whether the name is to mean this model on the user's other computers too.
    public var takesName = true

    public init() {}
}

extension ModelRecord.Source {
    /// Local files, known by a hash that tells other computers nothing about their path.
    public init(path: String, on node: NodeID) {
        self.init()
        let place = "\(node) \(Files.realPath(path))"
        name = "file-" + Digest.of(Array(place.utf8), for: .chunk).short
    }

    fileprivate var isLocal: Bool { name.hasPrefix("file-") && !name.contains("/") }
}

extension ModelRecord {
    /// The address that means this model. After a rollback, that is still the repository's own.
    public var origin: String { previous == nil ? source.name : source.name(at: nil) }
}

/// Keeps the record of each model beside its manifest. A name means the model with the latest one.
///
///     DIGEST.record   the record, and its hash
///     DIGEST.next     the same for an update that has not taken the name yet
///     version         the highest version that this computer has heard of
///
/// Older releases read `DIGEST.origin` and `DIGEST.sampling`, which are kept too.
extension ModelStore {
    /// A model's record. One that an older release has stored has version 0.
    public func record(of model: StoredModel) -> ModelRecord {
        if let record = model.record { return record }
        let digest = model.manifest.digest
        var record = ModelRecord(of: digest, name: model.manifest.name)
        record.source.name = origin(of: digest) ?? ""
        record.sampling = advisedSampling(of: digest).recordText
        return record
    }

    /// The stored models that their names mean.
    public func currentModels() -> [StoredModel] { Self.current(among: models()) }

    package static func current(among models: [StoredModel]) -> [StoredModel] {
        withoutNamesakes(models.filter { $0.supersededBy == nil })
    }

    /// The stored models that a model has updated.
    public func earlierVersions(of model: Digest) -> [Digest] {
        models().filter { $0.isOutdated && $0.supersededBy == model }.map(\.manifest.digest)
    }

    /// Takes over the latest of other computers' records of a stored model, if it is news.
    ///
    /// - Parameter mayReplace: If false, they only describe a copy about which nothing is known.
    public func adopt(_ records: [ModelRecord], for model: StoredModel, mayReplace: Bool)
        throws(DataError)
    {
        let own = record(of: model)
        guard var latest = records.filter({ $0.model == own.model && $0.name == own.name }).latest,
            mayReplace || !model.isKept && model.record == nil
        else { return }
        if !mayReplace { latest.version = 0 }
        if latest.isLater(than: own) { try keep(latest) }
    }

    package func hasDamagedRecord(_ model: StoredModel) -> Bool {
        let digest = model.manifest.digest
        return model.record == nil && Files.byteCount("\(manifestsPath)/\(digest).record") != nil
            && readRecord(of: digest) == nil
    }

    /// Replaces a damaged record by one that any other outranks. Computers that have all lost their
    /// records could otherwise disagree about the name forever.
    package func replaceDamagedRecord(of model: StoredModel) throws(DataError) {
        guard hasDamagedRecord(model) else { return }
        var record = record(of: model)
        record.version = 1
        try write(record, "record")
    }

    /// Notes that a model is being downloaded as an update, so that a later one can replace it.
    package func expect(_ record: ModelRecord) throws(DataError) {
        if readRecord(of: record.model, "next") != record { try write(record, "next") }
    }

    /// Makes later imports supersede a record, whatever the clocks say.
    package func noteVersion(_ version: UInt64) {
        guard version > heardVersion else { return }
        try? Files.write(
            Array("\(version)".utf8), to: manifestsPath + "/version", mode: .inherited,
            isShared: true)
    }

    private var heardVersion: UInt64 {
        Files.text(manifestsPath + "/version").flatMap { UInt64($0) } ?? 0
    }

    /// Records that a stored model was pulled again by another revision, which it now follows.
    public func recordRevision(of model: ModelManifest, _ provenance: Provenance) throws(DataError)
    {
        try recordImport(of: model, sampling: advisedSampling(of: model.digest), provenance)
    }

    /// Gives a name to a model that has just been imported.
    func recordImport(
        of manifest: ModelManifest, sampling: SamplingDefaults, _ provenance: Provenance
    ) throws(DataError) {
        let all = models()
        let old = Self.current(among: all).first { $0.manifest.digest == manifest.digest }.map(
            record(of:))
        var record = old ?? ModelRecord(of: manifest.digest, name: manifest.name)
        // A model that is repaired from local files is still updated from its repository.
        if !provenance.source.name.isEmpty,
            !provenance.source.isLocal || record.source.commit.isEmpty
        {
            record.source = provenance.source
        }
        var settings = provenance.sampling.map(SamplingDefaults.init(json:)) ?? sampling
        settings.suppressedIDs = sampling.suppressedIDs
        record.sampling = settings.recordText
        if let previous = provenance.previous?.manifest.digest, previous != manifest.digest {
            record.previous = previous
        }
        let known = all.reduce(heardVersion) { max($0, $1.record?.version ?? 0) }
        if provenance.takesName || all.count(where: { $0.manifest.name == manifest.name }) > 1 {
            record.version = max(
                SystemClock.wallSeconds() * 1_000, min(known, Limits.inventoryAmount - 1) + 1)
        }
        try keep(record)
    }

    private func keep(_ record: ModelRecord) throws(DataError) {
        // Only models with records are compared, so that an update's bare manifest changes nothing.
        for other in models() where other.manifest.name == record.name && record.version > 0 {
            let known = readRecord(of: other.manifest.digest, "next") ?? self.record(of: other)
            if other.record == nil, known.model != record.model, record.isLater(than: known) {
                try write(known, "record")
            }
        }
        try keep(SamplingDefaults(json: record.sampling), of: record.model)
        if origin(of: record.model) == nil { noteOrigin(record.origin, of: record.model) }
        try write(record, "record")
        try? Files.remove("\(manifestsPath)/\(record.model).next")
    }

    private func write(_ record: ModelRecord, _ ending: String) throws(DataError) {
        let bytes = record.encoded + Digest.of(record.encoded, for: .chunk).bytes
        try attempt { () throws(SystemError) in
            try Files.write(
                bytes, to: "\(manifestsPath)/\(record.model).\(ending)", mode: .inherited,
                isShared: true)
        }
    }

    func readRecord(of model: Digest, _ ending: String = "record") -> ModelRecord? {
        var reader = ByteReader(
            (try? Files.read("\(manifestsPath)/\(model).\(ending)", limit: 4_096)) ?? [])
        guard let record = try? ModelRecord(from: &reader), record.model == model,
            (try? reader.read32(Digest.self)) == Digest.of(record.encoded, for: .chunk)
        else { return nil }
        return record
    }

    /// Records in each stored model which later one has taken its name.
    func markingUpdated(_ models: [StoredModel]) -> [StoredModel] {
        let decisive = models.compactMap(\.record).decisive
        return models.map { model in
            guard let latest = decisive.first(where: { $0.name == model.manifest.name }),
                let current = models.first(where: { $0.manifest.digest == latest.model })
            else { return model }
            var model = model
            let isVariant = current.manifest.isVariant(of: model.manifest)
            model.isOutdated = !isVariant && latest.updates(record(of: model))
            let isKnown = model.record != nil || model.isOutdated || isVariant
            model.supersededBy =
                isKnown && model.manifest.digest != latest.model ? latest.model : nil
            return model
        }
    }
}
