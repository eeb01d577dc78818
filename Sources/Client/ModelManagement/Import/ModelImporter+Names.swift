import Checkpoints
import Circle
import Downloads
import Platform
import Primitives
import Store
import Wire

/// Decides which name an import gets, and whether it may take that name from another model.
///
/// A name changes its meaning only if `provenance.previous` is set, which `follow` alone does: for
/// a model from the very same source, when the user has asked for an update. Any other model that
/// has the name, here or on the user's other computers, makes the import fail.
extension ModelImporter {
    /// Finds the stored model that an import from `provenance.source` would update.
    ///
    /// - Parameter isSame: Recognizes a model whose source has another spelling.
    mutating func follow(or isSame: (StoredModel, ModelStore) -> Bool = { _, _ in false }) throws {
        let (source, name) = (provenance.source, options.name)
        let previous = try destination.change { directory in
            let store = ModelStore(in: directory)
            let found = store.currentModels().filter {
                let record = store.record(of: $0)
                return (name.map { $0 == record.name } ?? !record.isKeptApart(from: source))
                    && (source.isRevision(of: record.source) || isSame($0, store))
            }.sorted { $0.storedAt < $1.storedAt }
            return found.last { store.record(of: $0).source.name == source.name } ?? found.last
        }
        guard let previous else { return }
        let isChanged = source.files == nil || previous.record?.source.files != source.files
        if isChanged, !options.mayUpdate {
            let asked = source.name.drop { $0 != "@" }.dropFirst().prefix { $0 != ":" }
            let revision = (asked.isEmpty ? source.commit[...] : asked).prefix(12)
            let stem = previous.manifest.name.prefix { $0 != "@" }.prefix(48)
            options.name = ModelStore.usableName("\(stem)@\(revision)")
        } else {
            options.name = previous.manifest.name
            // An old snapshot in a cache must not replace a later revision.
            if !(isChanged && isOutOfDate) { provenance.previous = previous }
        }
    }

    /// Finds the stored model that a download would update. A file has several addresses.
    mutating func follow(_ remote: RemoteModel, _ download: ModelDownload) throws {
        var asked = provenance.source
        if remote.repository != nil { asked.name = remote.place }
        let source = provenance.source
        try follow { model, store in
            let known = store.record(of: model).source
            return asked.isRevision(of: known)
                || known.repository == source.repository
                    && (known.files != nil && known.files == source.files
                        || known.name == ModelName.origin(remote.source)
                        || store.models(fromFile: remote.fileName ?? "").contains {
                            $0.manifest == model.manifest
                        } && download.selects(known.name, filesOf: remote))
        }
    }

    /// Asks the user's other computers about the name that a new model is about to get.
    mutating func claim(_ name: String) throws {
        guard provenance.previous == nil else { return }
        try others.borrowNamesake(name)
        guard !provenance.source.name.isEmpty else { return }
        let asked = exchange(&options.name, with: name)
        try follow()
        if options.name == name, provenance.previous == nil { options.name = asked }
    }

    /// Throws if an update can't chat or see, or needs more memory than the computers that run the
    /// stored version have. This needs only its headers; its weights are tried later.
    func requireWorkingUpdate(_ checkpoint: Checkpoint) throws {
        guard let previous = provenance.previous else { return }
        if previous.manifest.visionIndex != nil, options.includesVision, !checkpoint.includesVision
        {
            throw ModelStore.refusal(
                ofUpdateTo: previous.manifest.name,
                because: "it has no usable vision encoder, and you did not pass --text-only")
        }
        try destination.change { directory in
            let store = ModelStore(in: directory)
            try store.requireWorkingChats(in: checkpoint, replacing: previous.manifest)
            let update = PlannedModel("", try options.outline(of: checkpoint), remote: nil)
            guard let old = try? PlannedModel(previous, in: store),
                update.pieceByteCounts.dropFirst().reduce(0, +)
                    > old.pieceByteCounts.dropFirst().reduce(0, +),
                let mesh = try? destination.meshCapacity(from: directory),
                try ModelPlan(old, on: mesh, measure: nil).placement.fits
            else { return }
            let placement = try ModelPlan(update, on: mesh, measure: nil).placement
            guard !placement.fits else { return }
            throw ModelStore.refusal(
                ofUpdateTo: previous.manifest.name,
                because: "it would need \(sizeText(placement.missingByteCount)) more memory than "
                    + "your computers offer")
        }
    }
}

extension ModelRecord.Source {
    /// The owner and the name of the repository, in lowercase.
    var repository: [String] {
        name.lowercased().split(whereSeparator: "/:@".contains).prefix(2).map(String.init)
    }
}

extension ModelRecord {
    /// Whether the user has pulled another revision under a name of its own, to keep it.
    fileprivate func isKeptApart(from wanted: Source) -> Bool {
        // `bored run` names a revision after its commit.
        name.hasSuffix("@" + source.commit.prefix(12))
            || source.name.contains("@") && source.name != wanted.name && previous == nil
                && name.lowercased() != source.repository.last
    }
}
