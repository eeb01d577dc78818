import Platform
import Primitives
import Wire

/// Detects name conflicts during an import. A stored model may share the imported model's name only
/// if the two turn out to be identical, apart from their vision encoders.
struct Namesakes {
    private let planned: ModelManifest
    /// The first stored model that has the same name as the one being imported. A name conflict
    /// error cites it.
    private let first: StoredModel?
    /// The stored models that have the imported model's name and match all of its text model that
    /// has been converted so far.
    private(set) var alike: [StoredModel]

    /// Finds the stored models that have the same name as one about to be imported.
    ///
    /// - Parameter planned: the new model's manifest, complete except for the piece hashes.
    init(of planned: ModelManifest, from source: any PieceSource, in models: [StoredModel]) {
        self.planned = planned
        let named = models.filter { $0.manifest.name == planned.name }
        // Importing a model that has lost the name would take it back.
        let all = named.filter { model in
            named.allSatisfy {
                $0.manifest.digest != model.supersededBy
                    || $0.manifest.isVariant(of: model.manifest)
            }
        }
        first = all.first
        alike = all.filter { model in
            let other = model.manifest
            return other.license == planned.license
                && other.textPieces.map(\.byteCount) == planned.textPieces.map(\.byteCount)
                && other.shape == source.encodedShape(includingVision: other.visionIndex != nil)
        }
    }

    /// Whether a piece is on disk for a stored model that may be identical to the imported one.
    func hasPiece(_ index: Int) -> Bool {
        alike.contains { model in
            model.manifest.pieces.dropFirst(index).first?.byteCount
                == planned.pieces[index].byteCount && model.isComplete[index]
        }
    }

    mutating func compare(_ entry: PieceEntry, at index: Int) throws(DataError) {
        guard index != planned.visionIndex else { return }
        alike.removeAll { $0.manifest.pieces[index] != entry }
        try requireOne()
    }

    /// Throws if the name of the model being imported is taken and no stored model of that name has
    /// the same text model.
    func requireOne() throws(DataError) {
        guard let first, alike.isEmpty else { return }
        let digest = first.manifest.digest.short
        throw DataError(
            "A different model named '\(planned.name)' already exists"
                + (first.isComplete.contains(true) ? "" : " on another of your computers")
                + " (\(digest)). Pull or import this one with another --name, or delete that model "
                + "with bored rm \(digest).")
    }
}
