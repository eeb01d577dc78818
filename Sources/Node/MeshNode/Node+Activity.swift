internal import Circle
internal import Gossip
internal import Identity
internal import Pipelines
public import Primitives
internal import Sessions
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
    var askedAt = Instant.origin
    /// Queries are counted instead of seconds, so that a stalled observer blames no one.
    var unansweredCount = 0
}

/// Lets an observer follow the requests on a mesh. See "Activity" in Protocol.md.
extension Node {
    // MARK: as an observer

    /// Asks nodes for their states and stages, and stops watching all others.
    public mutating func watch(_ nodes: [NodeID], at now: Instant, into outbox: inout Outbox) {
        precondition(nodes.count <= Limits.healthReachCount)
        // Nodes that have gone are remembered, because some peer may still gossip their states.
        let isFull = watched.count > Limits.goneNodeCount
        watched.removeAll { !nodes.contains($0) && (isFull || !$1.isGone) }
        for id in nodes {
            var node = watched[id] ?? WatchedNode()
            // An acknowledgment counts too, because a node need not answer `askActivity`.
            if let path = sessions.path(to: id), path.heardAt >= node.askedAt {
                (node.contact, node.unansweredCount) = (.responding, 0)
            } else if node.contact == .responding {
                node.unansweredCount += 1
                if node.unansweredCount >= Limits.unansweredQueryCount { node.contact = .silent }
            }
            node.askedAt = now
            watched[id] = node
            gossip.askOwnState(of: id, into: &outgoing)
            outgoing.send([MessageKind.askActivity.rawValue], to: id)
            settle(at: now, into: &outbox)
        }
    }

    mutating func receiveActivity(_ bytes: [UInt8], from peer: NodeID, at now: Instant) {
        guard let stages = try? StageActivity.decode(bytes) else { return }
        watched.update(peer) { $0.activity = (stages, now) }
    }

    // MARK: as a node

    /// Only the circle gets a reply, because the length and timing of responses tell something of
    /// their content.
    mutating func answerActivityQuery(of peer: NodeID, at now: Instant) {
        guard !isTransient, circle.contains(peer) else { return }
        outgoing.send(StageActivity.encoded(pipelines.server.activity(at: now)), to: peer)
    }
}

extension Limits {
    /// An observer that has more entries than this forgets the nodes that have gone.
    fileprivate static let goneNodeCount = 256
    /// The consecutive queries that a watched node must miss to count as silent.
    public static let unansweredQueryCount = 2
}
