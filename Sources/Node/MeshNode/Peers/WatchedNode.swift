public import Primitives
public import Wire

/// What an observer knows at first hand of a node that it queries regularly.
public struct WatchedNode: Sendable {
    /// Whether the node is still there.
    public enum Contact: Sendable {
        /// It has never responded, so it may merely be out of the observer's reach.
        case untried
        case responding, silent, left
    }

    public internal(set) var contact = Contact.untried
    /// The stages in the node's last reply. Nil if it has sent none.
    public internal(set) var activity: (stages: [StageActivity], at: Instant)?
    public var isGone: Bool { contact == .silent || contact == .left }
    private var askedAt = Instant.origin
    /// Queries are counted instead of seconds, so that a stalled observer blames no one.
    private var unansweredCount = 0

    /// Judges the previous query by the node's last packet, and starts the next. An acknowledgment
    /// counts too, because a node need not answer `askActivity`.
    mutating func asked(heardAt: Instant?, at now: Instant) {
        if let heardAt, heardAt >= askedAt {
            contact = .responding
            unansweredCount = 0
        } else if contact == .responding {
            unansweredCount += 1
            if unansweredCount >= Limits.unansweredQueryCount { contact = .silent }
        }
        askedAt = now
    }

    mutating func take(activity bytes: [UInt8], at now: Instant) {
        if let stages = try? StageActivity.decode(bytes) { activity = (stages, now) }
    }
}

extension OrderedTable<NodeID, WatchedNode> {
    /// Starts the next query of some nodes, and stops watching all others.
    mutating func renew(_ nodes: [(id: NodeID, heardAt: Instant?)], at now: Instant) {
        precondition(nodes.count <= Limits.healthReachCount)
        // Nodes that have gone are remembered, because some peer may still gossip their states.
        let isFull = count > Limits.goneNodeCount
        removeAll { id, node in !nodes.contains { $0.id == id } && (isFull || !node.isGone) }
        for (id, heardAt) in nodes {
            var node = self[id] ?? WatchedNode()
            node.asked(heardAt: heardAt, at: now)
            self[id] = node
        }
    }
}

extension Limits {
    /// An observer that has more entries than this forgets the nodes that have gone.
    static let goneNodeCount = 256
    /// The consecutive queries that a watched node must miss to count as silent.
    public static let unansweredQueryCount = 2
}
