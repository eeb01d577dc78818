import Engine
import Mailboxes
import MeshNode
import Platform
import Primitives
import Store
import Tensors
import Wire

/// Compares a node's loaded weights with their hashes when its results are in doubt, and tells the
/// owner what it found.
extension NodeLoop {
    /// Starts a check of a model's loaded weights on the disk thread, if one is due. Damaged layers
    /// are unloaded, after which the node repairs and loads them as it does after a disk failure.
    mutating func checkWeights(at now: Instant) {
        for model in node.takeDisputedModels() { weightChecks.doubt(model, because: .disputed) }
        guard let (model, cause) = weightChecks.start(at: now) else { return }
        guard let manifest = node.manifest(model)?.manifest else {
            return weightChecks.finish(at: now)
        }
        let isTaken = disk.submit { [engine, store, compute, answers, warn] in
            let pieces = engine.loadedPieces(of: model)
            let layer = pieces.first { !manifest.piece(ofLayer: $0.layer).matches($0.bytes) }?.layer
            var damaged = layer.map { "layer \($0)" }
            // Orders use the embedding and output head too, and tasks any piece of the store.
            let others = pieces.isEmpty ? manifest.pieces[...] : manifest.pieces[..<1]
            if damaged == nil, store?.findDamage(in: others) == true { damaged = "a stored piece" }
            answers.post(.weightsChecked(isDamaged: damaged != nil))
            guard !pieces.isEmpty || damaged != nil else { return }
            warn(cause.report(on: manifest.name, damagedPart: damaged))
            guard damaged != nil else { return }
            engine.discard(model)
            compute.wake()
        }
        guard !isTaken else { return }
        weightChecks.finish(at: now)
        weightChecks.doubt(model, because: cause)
    }
}

extension WeightCheckSchedule.Cause {
    /// The log line that says why a node checked a model's weights, and what it found.
    fileprivate func report(on model: String, damagedPart: String?) -> String {
        let (event, others) =
            switch self {
            case .notFinite: ("\(model) produced NaN or infinity here", "the model or the prompt")
            case .disputed: ("a client disputed a result of \(model)", "another node")
            }
        guard let damagedPart else {
            return "\(event); the weights match their hashes, so the cause is \(others), or this "
                + "computer's CPU, GPU or memory"
        }
        return "\(event); \(damagedPart) is damaged and will be restored; if this happens "
            + "again, check this computer's memory and disk"
    }
}

extension ModelStore {
    /// Hashes those of some pieces that are stored, and returns whether one was damaged. Reading
    /// such a piece has it repaired.
    fileprivate func findDamage(in pieces: ArraySlice<PieceEntry>) -> Bool {
        pieces.filter(isComplete).count { piece in
            guard (try? readPiece(piece, isGuarded: true)).map(piece.matches) != true else {
                return false
            }
            doubt(piece)
            _ = try? readPiece(piece, isGuarded: true)
            return true
        } > 0
    }
}
