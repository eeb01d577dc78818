import MeshNode
import Platform
import Policies
import Primitives
import Store
import Synchronization
import Wire

/// When a volunteer's retired layers were last trimmed, and for what.
struct RetirementWatch {
    fileprivate static let interval = Interval.minutes(1)

    let quota: UInt64
    var sequence: UInt64?
    var awaited: [PieceEntry] = []
    var nextLook = Instant.origin

    init(_ settings: NodeLoopSettings) { quota = settings.node.diskByteLimit ?? .max }
}

extension NodeLoop {
    /// Has retired layers make room as soon as the node chooses others. The node plans as if they
    /// were gone.
    mutating func trimRetiredModels(at now: Instant) {
        guard let catalog = node.curatedCatalog, !node.isTransient, let store, let patrol else {
            return
        }
        let (sequence, awaited) = (node.policy?.sequence, node.awaitedPieces)
        guard
            retirement.nextLook <= now || sequence != retirement.sequence
                || awaited != retirement.awaited
        else { return }
        let isQueued = disk.submit { [quota = retirement.quota] in
            let byteCount = store.trimRetired(
                beside: catalog.models.map(\.manifest), awaiting: awaited, quota: quota,
                atUnixSeconds: SystemClock.wallSeconds())
            patrol.retiredByteCount.withLock { $0 = byteCount }
        }
        guard isQueued else { return }
        (retirement.sequence, retirement.awaited) = (sequence, awaited)
        retirement.nextLook = now + RetirementWatch.interval
    }
}
