internal import Circle
internal import Gossip
internal import Pipelines
public import Primitives
internal import Sessions
internal import Wire

/// Lets an observer follow the requests on a mesh. See "Activity" in Protocol.md.
extension Node {
    // MARK: as an observer

    /// Asks nodes for their states and stages, and stops watching all others.
    public mutating func watch(_ nodes: [NodeID], at now: Instant, into outbox: inout Outbox) {
        watched.renew(nodes.map { ($0, sessions.path(to: $0)?.heardAt) }, at: now)
        for id in nodes {
            gossip.askOwnState(of: id, into: &outgoing)
            outgoing.send([MessageKind.askActivity.rawValue], to: id)
            settle(at: now, into: &outbox)
        }
    }

    mutating func receiveActivity(_ bytes: [UInt8], from peer: NodeID, at now: Instant) {
        watched.update(peer) { $0.take(activity: bytes, at: now) }
    }

    // MARK: as a node

    /// Only the circle gets a reply, because the length and timing of responses tell something of
    /// their content.
    mutating func answerActivityQuery(of peer: NodeID, at now: Instant) {
        guard !isTransient, circle.contains(peer) else { return }
        outgoing.send(StageActivity.encoded(pipelines.server.activity(at: now)), to: peer)
    }
}
