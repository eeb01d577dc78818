internal import Circle
internal import Gossip
internal import Identity
internal import Kademlia
internal import Pieces
internal import Pipelines
internal import Placement
internal import Policies
internal import Primitives
internal import Sessions
internal import Tasks
internal import Wire

/// How `Node` drives one of its cores: the messages that it receives, its timers and its events.
///
/// The functions capture nothing and take the node in place, so calling them neither allocates nor
/// copies a core.
struct CoreWiring: Sendable {
    /// A complete message from an authenticated peer.
    struct Message {
        let kind: MessageKind
        let bytes: [UInt8]
        let sender: Party

        var peer: NodeID { sender.peer }
    }

    struct Messages: Sendable {
        let accepts: @Sendable (MessageKind) -> Bool
        let receive: @Sendable (inout Node, Message, Instant, inout Outbox) -> Void
    }

    struct Timers: Sendable {
        let nextDeadline: @Sendable (borrowing Node) -> Instant
        /// Called at or after `nextDeadline`.
        let fire: @Sendable (inout Node, Instant, inout Outbox) -> Void
    }

    struct Events: Sendable {
        /// Whether `handle` is called until the core is quiet, rather than once in each pass.
        var repeats = true
        /// Passes the core's next event on to the others. Returns false if there was none.
        let handle: @Sendable (inout Node, Instant, inout Outbox) -> Bool
    }

    var messages: Messages?
    var timers: Timers?
    var events: Events?

    /// Every core of a node, in the order in which their timers fire and their events are handled.
    /// A new order changes the outcome of every simulation.
    private static let all = [
        sessions, kademlia, gossip, membership, policies, placement, duties, pieces, pipelines,
        circle, workerSearch, tasks, accounting, collection, reachability, verifier, ownTimers,
    ]

    static let allTimers = all.compactMap(\.timers)
    static let allEvents = all.compactMap(\.events)

    /// The first core that accepts each kind of message, indexed by the kind's raw value.
    private static let receivers: [Messages?] = (0...UInt8.max).map { value in
        guard let kind = MessageKind(rawValue: value) else { return nil }
        return all.compactMap(\.messages).first { $0.accepts(kind) }
    }

    static func receiver(of kind: MessageKind) -> Messages? { receivers[Int(kind.rawValue)] }
}

extension CoreWiring {
    /// The transport's events carry the other cores' messages, so `Node.settle` handles them.
    private static let sessions = CoreWiring(
        timers: Timers(nextDeadline: { $0.sessions.nextDeadline }) { node, now, outbox in
            node.sessions.fire(at: now, into: &outbox) {
                node.pipelines.dependsOn($0) || node.tasks.dependsOn($0)
            }
        })

    private static let kademlia = CoreWiring(
        messages: Messages(accepts: { $0.module == .kademlia }) { node, message, now, _ in
            node.kademlia.receive(message.bytes, from: message.peer, at: now, into: &node.outgoing)
        },
        timers: Timers(nextDeadline: { $0.kademlia.nextDeadline }) { node, now, _ in
            node.kademlia.fire(at: now, into: &node.outgoing)
        },
        events: Events { node, now, _ in
            guard let event = node.kademlia.nextEvent() else { return false }
            node.handle(event, at: now)
            return true
        })

    private static let gossip = CoreWiring(
        messages: Messages(accepts: { $0.module == .gossip }) { node, message, now, _ in
            node.gossip.receive(message.bytes, from: message.peer, at: now, into: &node.outgoing)
        },
        timers: Timers(nextDeadline: { $0.gossip.nextDeadline }) { node, now, _ in
            node.gossip.fire(at: now, into: &node.outgoing)
        },
        events: Events { node, now, outbox in
            guard let event = node.gossip.nextEvent() else { return false }
            node.handle(event, at: now, into: &outbox)
            return true
        })

    /// Its messages count as the reachability module's, so it comes before that core.
    private static let membership = CoreWiring(
        messages: Messages(accepts: { $0 == .revocations || $0 == .certificates }) {
            node, message, now, outbox in
            let events = node.membership.receive(
                message.bytes, from: message.peer, presenting: node.certificate(of: message.peer),
                &node.sessions.admission)
            node.apply(events, at: now, into: &outbox)
        })

    private static let policies = CoreWiring(
        messages: Messages(accepts: { $0.module == .policies }) { node, message, now, _ in
            node.policies.revokedIDs = node.revocations.members
            node.policies.receive(message.bytes, from: message.peer, at: now, into: &node.outgoing)
        },
        timers: Timers(nextDeadline: { $0.policies.nextDeadline }) { node, now, _ in
            node.policies.fire(at: now, into: &node.outgoing)
        })

    private static let placement = CoreWiring(
        timers: Timers(nextDeadline: { $0.placement.nextDeadline }) { node, now, _ in
            // Flush pending neighborhood changes, so that placement doesn't act on stale data.
            if node.deadlines.placement != .never { node.updatePlacement(at: now) }
            node.placement.fire(at: now)
        },
        events: Events { node, now, _ in
            guard let event = node.placement.nextEvent() else { return false }
            node.handle(event, at: now)
            return true
        })

    /// Obeys a new policy only after placement's earlier decisions have been applied.
    private static let duties = CoreWiring(
        events: Events { node, now, _ in
            guard let event = node.policies.nextEvent() else { return false }
            node.handle(event, at: now)
            return true
        })

    private static let pieces = CoreWiring(
        messages: Messages(accepts: { $0.module == .pieces }) { node, message, now, _ in
            if message.kind == .askManifest, node.asksStore(for: message.bytes, from: message.peer)
            {
                return
            }
            node.pieceCore.receive(message.bytes, from: message.peer, at: now, into: &node.outgoing)
        },
        timers: Timers(nextDeadline: { $0.pieceCore.nextDeadline }) { node, now, _ in
            node.pieceCore.fire(
                at: now, paths: { node.sessions.path(to: $0) }, into: &node.outgoing)
        },
        events: Events { node, now, _ in
            guard let event = node.pieceCore.nextEvent() else { return false }
            node.handle(event, at: now)
            return true
        })

    private static let pipelines = CoreWiring(
        messages: Messages(accepts: { $0.module == .pipelines }) { node, message, now, _ in
            node.receivePipelineMessage(message.kind, message.bytes, from: message.sender, at: now)
        },
        timers: Timers(nextDeadline: { $0.pipelines.nextDeadline }) { node, now, _ in
            node.pipelines.fire(
                at: now, paths: { node.sessions.path(to: $0) }, into: &node.outgoing)
        },
        events: Events { node, now, outbox in
            guard let event = node.pipelines.nextEvent() else { return false }
            node.handle(event, at: now, into: &outbox)
            // Hundreds of stages can end at once, each with a failure and a claim to send.
            while node.outgoing.room < Limits.messageQueueCount / 4,
                let message = node.outgoing.next()
            {
                node.deliver(message, at: now, into: &outbox)
            }
            return true
        })

    private static let circle = CoreWiring(
        messages: Messages(accepts: { $0.module == .circle }) { node, message, now, _ in
            node.receiveCircleMessage(message.bytes, from: message.peer, at: now)
        },
        events: Events { node, now, _ in
            guard let event = node.circle.nextEvent() else { return false }
            node.handle(event, at: now)
            return true
        })

    private static let workerSearch = CoreWiring(
        timers: Timers(nextDeadline: { $0.workerSearch.nextDeadline }) { node, now, _ in
            node.searchWorkers(at: now)
        })

    private static let tasks = CoreWiring(
        messages: Messages(accepts: { $0.module == .tasks }) { node, message, now, _ in
            node.receiveTaskMessage(message.bytes, from: message.peer, at: now)
        },
        timers: Timers(nextDeadline: { $0.tasks.nextDeadline }) { node, now, _ in
            node.tasks.fire(at: now)
        },
        events: Events(repeats: false) { node, now, outbox in
            node.drainTasks(at: now, into: &outbox)
        })

    private static let accounting = CoreWiring(
        messages: Messages(accepts: { $0.module == .accounting }) { node, message, now, _ in
            node.receiveAccounting(message.kind, message.bytes, from: message.peer, at: now)
        },
        timers: Timers(nextDeadline: { $0.accounting.nextDeadline }) { node, now, _ in
            node.fireAccounting(at: now)
        })

    private static let collection = CoreWiring(
        messages: Messages(accepts: { $0.module == .collection }) { node, message, _, _ in
            node.receiveCollectionMessage(message.kind, message.bytes, from: message.peer)
        })

    private static let reachability = CoreWiring(
        messages: Messages(accepts: { $0.module == .reachability }) { node, message, now, outbox in
            // The sender of a probe only needs the transport's acknowledgments.
            guard message.kind != .uplinkProbe else { return }
            node.receiveChannelMessage(message.bytes, from: message.peer, at: now, into: &outbox)
        })

    private static let verifier = CoreWiring(
        events: Events { node, now, _ in node.advanceVerifier(at: now) })

    /// The timers that belong to no single core.
    private static let ownTimers = CoreWiring(
        timers: Timers(nextDeadline: { $0.ownDeadline }) { node, now, outbox in
            node.fireOwn(at: now, into: &outbox)
        })
}
