import Glibc
import Platform
public import Primitives
public import Wire

extension ModelManifest {
    /// A model's pieces without the vision encoder.
    var textPieces: ArraySlice<PieceEntry> { pieces[..<(visionIndex ?? pieces.count)] }

    /// Whether another model has this one's name and text weights, but another vision encoder. One
    /// of the two may have none.
    public func isVariant(of other: ModelManifest) -> Bool {
        name == other.name && pieces != other.pieces && textPieces == other.textPieces
    }
}

/// Decides which model a name means if the store has variants that differ only in their vision
/// encoder. They share their other pieces, and each stays available by its digest.
extension ModelStore {
    /// The path of the file that numbers a model's import among those of its variants.
    func turnMark(_ digest: Digest) -> String { "\(path)/manifests/\(digest).turn" }

    private func turn(of digest: Digest) -> Int {
        Files.text(turnMark(digest)).flatMap { UInt32($0) }.map { Int($0) }
            ?? lender?.turn(of: digest) ?? 0
    }

    /// Makes a model that is about to be stored supersede its variants.
    func giveName(to manifest: ModelManifest, isDurable: Bool) throws(DataError) {
        let variants = models().map(\.manifest).filter(manifest.isVariant)
        guard let last = variants.map({ turn(of: $0.digest) }).max() else { return }
        try attempt { () throws(SystemError) in
            try Files.makeDirectory(manifestsPath, mode: .inherited)
            try Files.write(
                Array("\(last + 1)".utf8), to: turnMark(manifest.digest), mode: .inherited,
                isDurable: isDurable)
        }
    }

    /// Records in each stored model which of its variants supersedes it: the one that was imported
    /// last, or else an imported one, or else one with a vision encoder.
    func markingSuperseded(_ models: [StoredModel]) -> [StoredModel] {
        func rank(_ model: StoredModel) -> (Int, Int, Int, Digest) {
            let (digest, hasEncoder) = (model.manifest.digest, model.manifest.visionIndex != nil)
            return (turn(of: digest), model.isKept ? 1 : 0, hasEncoder ? 1 : 0, digest)
        }
        return models.map { model in
            var model = model
            let variants = models.filter { $0.manifest.isVariant(of: model.manifest) }
            if let best = variants.max(by: { rank($0) < rank($1) }), rank(best) > rank(model) {
                model.supersededBy = best.manifest.digest
            }
            return model
        }
    }

    /// The other stored models that differ from a model only in their vision encoder.
    public func variants(of manifest: ModelManifest) -> [Digest] {
        models().map(\.manifest).filter(manifest.isVariant).map(\.digest)
    }
}
