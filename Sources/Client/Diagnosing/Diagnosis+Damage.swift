import Circle
import Platform
import Primitives
import Store
import Wire

extension Diagnosis {
    /// How long repaired damage is still mentioned, since a disk that has failed tends to again.
    private static let damageSeconds: UInt64 = 30 * 86_400

    /// Reports the stored models that are damaged, or that an earlier release imported wrongly.
    ///
    /// - Parameter found: The pieces that have just been hashed, and are damaged.
    static func damage(in store: ModelStore, found: [PieceEntry]) -> [(Digest?, Finding)] {
        let log = store.damage()
        // A user who can't write to the store can't take a piece out of use.
        let unmarked = Set(found.map(\.root)).subtracting(log.map(\.root))
        var findings: [(Digest?, Finding)] = []
        func fault(_ model: Digest, _ sentence: String, _ remedy: String) {
            let sentence = "Model \(model.short) \(sentence)"
            findings.append((model, Finding(.storedModels, .fault, sentence, remedy)))
        }
        for model in store.models() where !model.isOutdated {
            let (manifest, digest) = (model.manifest, model.manifest.digest)
            if let mistake = manifest.importFault {
                fault(digest, "was imported wrongly. " + mistake, manifest.importRemedy)
            }
            if store.hasDamagedRecord(model) {
                fault(
                    digest, "has a damaged record on \(store.diskName), so it gets no updates.",
                    "Pull it from its repository again, or import its files again.")
            }
            let lost = store.lostPieces(of: model).map { manifest.pieces[$0].root }
            if manifest.hasPiece(among: unmarked) || log.contains(where: { lost.contains($0.root) })
            {
                fault(
                    digest, "is damaged on \(store.diskName).",
                    "An idle node repairs it from your other computers or Hugging Face. To do that "
                        + "now, run bored pull \(digest.short), or import its files again.")
            }
        }
        for (model, _) in store.damagedManifests() {
            fault(
                model, "has a damaged manifest on \(store.diskName).",
                "Run bored pull \(model.short), import its files again, or run bored model remove "
                    + "\(model.short).")
        }
        let count = log.count { $0.unixSeconds + damageSeconds > SystemClock.wallSeconds() }
        guard count > 0 else { return findings }
        let hint = Finding(
            .diskErrors, .hint,
            "In the last 30 days, \(store.diskName) has damaged \(count) "
                + "\(count == 1 ? "piece" : "pieces") of models.",
            "Check it with smartctl, or move the models with bored model move DIR.")
        return findings + [(nil, hint)]
    }
}
