import Engine
import Mailboxes
import MeshNode
import Platform
import Primitives
import Store
import Synchronization
import Wire

/// Looks for damage in a store: what other processes have found, and what hashing finds.
final class StorePatrol: Sendable {
    /// The least time between two rounds. The node's loop does not wake up for them.
    fileprivate static let interval = Interval.seconds(1)
    /// How much one round hashes, which is a fraction of a hard disk's time.
    private static let roundByteCount = 32 << 20

    /// The size of the layers that give way to any download, and so count as spare room.
    let retiredByteCount = Mutex<UInt64>(0)
    fileprivate let nextRound = Mutex(Instant.origin)
    private let state: Mutex<(watch: DamageWatch, scrubber: PieceScrubber, nextSearch: Instant)>

    init(_ store: ModelStore) { state = Mutex((DamageWatch(store), PieceScrubber(store), .origin)) }

    /// - Parameter loaded: The models that are in memory, or nil to hash nothing now.
    fileprivate func findDamage(loaded: [Digest]?, at now: Instant) -> Set<Digest> {
        state.withLock { state in
            guard let loaded else { return state.watch.takeNews() }
            if state.nextSearch <= now { state.scrubber.findDuePieces(loaded: loaded) }
            if state.nextSearch <= now || !state.scrubber.isDone {
                state.nextSearch = now + .hours(1)
            }
            // On a full disk, the log of damage can't be written.
            let found = state.scrubber.advance(byteCount: Self.roundByteCount).map(\.root)
            return state.watch.takeNews().union(found)
        }
    }
}

extension NodeLoop {
    func patrolStore(at now: Instant) {
        guard let patrol, let store, patrol.nextRound.withLock({ $0 <= now }) else { return }
        let mayHash = !node.isTransient && node.isAtRest && !node.isWorkingForOthers
        let loaded = mayHash ? node.openModels.map(\.digest).filter { node.hasLoaded($0) } : nil
        patrol.nextRound.withLock { next in
            let isQueued = disk.submit { [answers] in
                let damaged = patrol.findDamage(loaded: loaded, at: now)
                let spare = store.spareByteCount + patrol.retiredByteCount.withLock { $0 }
                answers.post(.patrolled(damaged: damaged, spareByteCount: spare))
                patrol.nextRound.withLock { $0 = SystemClock.now() + StorePatrol.interval }
            }
            if isQueued { next = .never }
        }
    }

    /// Drops the layers that may have come from damaged pieces, and what was computed with them.
    mutating func unload(damaged roots: Set<Digest>, at now: Instant) {
        guard let store else { return }
        warn(
            "\(store.diskName) has damaged \(roots.count) of the stored models' pieces; "
                + "see bored doctor"
        )
        for model in node.openModels where model.hasPiece(among: roots) {
            disk.require { [engine, compute, answers] in
                answers.post(.disk(.piecesFound(model.digest, store.statuses(of: model))))
                let layers = engine.loadedPieces(of: model.digest).map(\.layer)
                guard layers.contains(where: { roots.contains(model.piece(ofLayer: $0).root) })
                else { return }
                engine.discard(model.digest)
                compute.wake()
            }
        }
        boxedNode.value.eraseCaches(at: now, into: &outbox)
    }
}
