import MeshNode
import Primitives
import Runtime
import Wire

extension ServiceSettings {
    /// So long after its start a service waits for its first peer before it says what there is.
    fileprivate static let firstLookTime = Interval.seconds(2)
}

/// Those who want to know what the mesh has. A visitor knows only what it was told, so it asks its
/// peers first, unless it did so a moment ago.
struct Observers {
    private var waiting: [@Sendable (MeshView) -> Void] = []
    private var askedAt: Instant?
    private var hasAnswer = false
    /// A service that has just begun waits longer for its first peer.
    private let startEnd = SystemClock.now() + ServiceSettings.firstLookTime
    /// When they are told what is known, whoever has answered.
    private(set) var deadline = Instant.never

    mutating func add(_ tell: @escaping @Sendable (MeshView) -> Void, on loop: inout NodeLoop) {
        let now = SystemClock.now()
        if waiting.isEmpty {
            let isNew = loop.node.isTransient && loop.node.peerCount == 0
            deadline = max(now + ServiceSettings.lookTime, isNew ? startEnd : .origin)
        }
        waiting.append(tell)
        if let askedAt, now < askedAt + ServiceSettings.lookInterval { return }
        askedAt = now
        hasAnswer = false
        loop.with { node, now, outbox in node.askStates(at: now, into: &outbox) }
    }

    /// Those who can be told now.
    mutating func takeReady(
        _ effects: [NodeEffect], _ node: borrowing Node
    ) -> [@Sendable (MeshView) -> Void] {
        for case .statesArrived in effects { hasAnswer = true }
        guard !waiting.isEmpty else { return [] }
        let isKnown = node.workingStates.flatMap(\.state.holdings).allSatisfy {
            node.manifest($0.model) != nil
        }
        let isReady = !node.isTransient || (hasAnswer && isKnown)
        guard isReady || deadline <= SystemClock.now() else { return [] }
        defer {
            waiting = []
            deadline = .never
        }
        return waiting
    }
}
