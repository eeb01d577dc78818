import MeshNode
import Platform
import Primitives
import Runtime
import Wire

extension AnswerSettings {
    /// How long a newly started client waits for its first peer before it reports on the mesh.
    fileprivate static let firstLookTime = Interval.seconds(2)
    /// How long a snapshot uses what a household's computers have said about their memory.
    fileprivate static let roomInterval = Interval.seconds(5)
}

/// The callers waiting for a mesh snapshot. An ephemeral client only knows what peers tell it, so
/// it queries them first, unless it just did.
struct Observers {
    private var waiting: [@Sendable (MeshView) -> Void] = []
    private var askedAt: Instant?
    private var hasAnswer = false
    private var roomAskedAt: Instant?
    /// The end of a client's startup period, during which a mesh snapshot waits longer for the
    /// first peer.
    private let startEnd = SystemClock.now() + AnswerSettings.firstLookTime
    /// The time at which waiting callers get a snapshot of the mesh even if peers have not replied.
    private(set) var deadline = Instant.never

    var isWaiting: Bool { !waiting.isEmpty }

    mutating func add(_ completion: @escaping @Sendable (MeshView) -> Void, on loop: inout NodeLoop)
    {
        let now = SystemClock.now()
        if waiting.isEmpty {
            let isNew = loop.node.isTransient && loop.node.peerCount == 0
            deadline = max(now + AnswerSettings.lookTime, isNew ? startEnd : .origin)
        }
        waiting.append(completion)
        if let askedAt, now < askedAt + AnswerSettings.lookInterval { return }
        askedAt = now
        hasAnswer = false
        loop.with { node, now, outbox in node.askStates(at: now, into: &outbox) }
    }

    /// Removes and returns the callbacks that wait for a mesh snapshot, once peers have replied or
    /// the timeout has passed.
    mutating func takeReady(
        _ events: [NodeEvent], on loop: inout NodeLoop
    ) -> [@Sendable (MeshView) -> Void] {
        for case .statesArrived in events { hasAnswer = true }
        guard !waiting.isEmpty else { return [] }
        let now = SystemClock.now()
        guard knowsStates(loop.node, at: now) || deadline <= now else { return [] }
        // The states say which computers to ask about their memory.
        let model = HouseholdRoom.anyModel
        if roomAskedAt.map({ $0 + AnswerSettings.roomInterval <= now }) ?? true,
            loop.with({ $0.askCapacities(for: model, at: $1, into: &$2) })
        {
            (roomAskedAt, deadline) = (now, now + AnswerSettings.lookTime)
        }
        if let roomAskedAt, now < min(deadline, roomAskedAt + AnswerSettings.lookTime),
            loop.node.awaitsCapacities(for: model) || !loop.node.unknownModels.isEmpty
        {
            return []
        }
        defer {
            waiting = []
            deadline = .never
        }
        return waiting
    }

    private func knowsStates(_ node: borrowing Node, at now: Instant) -> Bool {
        guard node.isTransient else { return true }
        let isKnown = node.workingStates.flatMap(\.state.holdings).allSatisfy {
            node.manifest($0.model) != nil
        }
        return hasAnswer && isKnown && !node.awaitsInventories(at: now)
    }
}
