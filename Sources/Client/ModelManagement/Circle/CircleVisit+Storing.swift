import Circle
import MeshNode
import MeshSession
import Platform
public import Primitives
import Runtime
import Store
public import Wire

/// What became of the copies of a model that was to be deleted everywhere, by computer.
public struct DeletionReport: Sendable {
    public var deletedOn: [String] = []
    /// The computers that are offline, and will delete theirs when they return.
    public var pendingOn: [String] = []
    /// The computers that refused or failed.
    public var keptOn: [String] = []

    public init() {}
}

extension CircleVisit {
    /// Deletes models from the stores of all of the circle's nodes.
    public mutating func delete(_ models: [Digest]) throws -> DeletionReport {
        func copies(on member: FleetSnapshot.Member) -> [ModelCopy] {
            member.inventory.copies.filter { models.contains($0.model) }
        }
        let before = try report().snapshot
        let holders = before.members.filter { !copies(on: $0).isEmpty }
        let lost = before.departed.flatMap(\.copies).filter { models.contains($0.model) }
        for model in models where (holders.flatMap(copies) + lost).contains(where: \.isDeletable) {
            // A pin would bring the model back, even one that only an offline node remembers.
            try decide(about: model, isPinned: false, isNews: false)
            session.loop.with { node, now, outbox in node.askToDelete(model, at: now, into: &outbox)
            }
        }
        let end = SystemClock.now() + timeout
        var left: [FleetSnapshot.Member]
        repeat {
            try session.wait(for: .milliseconds(500))
            left = try report().snapshot.members.filter { !copies(on: $0).isEmpty }
        } while SystemClock.now() < end
            && left.contains {
                $0.state != nil && $0.inventory.isWritable
                    && copies(on: $0).contains(where: \.isDeletable)
            }
        var result = DeletionReport()
        for holder in holders {
            let name = holder.inventory.name
            if left.contains(where: { $0.inventory.node == holder.inventory.node }) {
                result.keptOn.append(name)
            } else if holder.state == nil {
                result.pendingOn.append(name)
            } else {
                result.deletedOn.append(name)
            }
        }
        return result
    }

    /// Gives a model that `copy` has stored its name, origin and sampling settings.
    public func adoptRecord(of model: Digest) throws {
        guard let stored = store.model(model) else { return }
        try store.adopt(session.loop.node.heardRecords, for: stored, mayReplace: true)
    }

    /// Downloads all pieces of a model that `findModel` has returned into the visit's store.
    ///
    /// - Parameter progress: Receives the bytes that are stored, and the model's size.
    public mutating func copy(_ model: ModelManifest, progress: (Int, Int) -> Void) throws {
        if let problem = store.writeProblem { throw DataError(problem) }
        let total = model.pieces.reduce(0) { $0 + Int($1.byteCount) }
        var (best, end) = (0, SystemClock.now() + timeout)
        while true {
            let missing = model.pieces.indices.filter { !store.isComplete(model.pieces[$0]) }
            guard !missing.isEmpty else { return }
            let (needed, spare) = (store.missingByteCount(of: model.pieces), store.spareByteCount)
            guard needed <= spare else {
                throw DataError(
                    "\(model.name) needs \(sizeText(Int(needed - spare))) more disk space here. "
                        + "Free some with bored model remove, or use bored model move DIR.")
            }
            // A piece is asked for again if no node was offering it yet.
            for index in missing.prefix(Limits.copiedPieceCount)
            where !session.loop.node.awaits(pieceIndex: index, of: model.digest) {
                session.loop.with { node, now, outbox in
                    node.fetch(model: model.digest, pieceIndex: index, at: now, into: &outbox)
                }
            }
            _ = try wait(atMost: .milliseconds(200)) { _ in false }
            let done = model.pieces.filter { !store.isComplete($0) }.reduce(total) { sum, piece in
                let chunkCount =
                    session.loop.node.missingChunkCount(ofPiece: piece) ?? piece.chunkCount
                return sum - min(Int(piece.byteCount), chunkCount * Limits.chunkByteCount)
            }
            if done > best { (best, end) = (done, SystemClock.now() + timeout) }
            guard SystemClock.now() < end else {
                throw ModelManagementError.copyStalled(model: model.name)
            }
            progress(best, total)
        }
    }
}
