internal import Circle
internal import Gossip
internal import Groups
internal import Identity
internal import Kademlia
internal import Pieces
internal import Pipelines
internal import Placement
internal import Policies
internal import Primitives
internal import Rendezvous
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

    /// Visits every core of a node, in the order in which their timers fire and their events are
    /// handled. A new order changes the outcome of every simulation.
    ///
    /// Unlike a loop over an array, this compiles to direct calls. It runs for every datagram.
    @inline(__always) static func forEach(_ visit: (CoreWiring) -> Void) {
        visit(sessions)
        visit(kademlia)
        visit(gossip)
        visit(membership)
        visit(memberLists)
        visit(policies)
        visit(placement)
        visit(duties)
        visit(pieces)
        visit(pipelines)
        visit(blocks)
        visit(circle)
        visit(groups)
        visit(workerSearch)
        visit(tasks)
        visit(accounting)
        visit(collection)
        visit(verdicts)
        visit(reachability)
        visit(rendezvous)
        visit(verifier)
        visit(ownTimers)
    }

    /// The first core that accepts each kind of message, indexed by the kind's raw value.
    private static let receivers: [Messages?] = (0...UInt8.max).map { value in
        guard let kind = MessageKind(rawValue: value) else { return nil }
        var receiver: Messages?
        forEach {
            if receiver == nil, $0.messages?.accepts(kind) == true { receiver = $0.messages }
        }
        return receiver
    }

    static func receiver(of kind: MessageKind) -> Messages? { receivers[Int(kind.rawValue)] }
}

extension CoreWiring {
    /// The transport's events carry the other cores' messages, so `Node.settle` handles them.
    @inline(__always) private static var sessions: CoreWiring {
        CoreWiring(
            timers: Timers(nextDeadline: { $0.sessions.nextDeadline }) { node, now, outbox in
                node.sessions.fire(at: now, into: &outbox) {
                    node.pipelines.dependsOn($0) || node.tasks.dependsOn($0)
                }
            })
    }

    @inline(__always) private static var kademlia: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .kademlia }) { node, message, now, _ in
                node.kademlia.receive(
                    message.bytes, from: message.peer, at: now, into: &node.outgoing)
            },
            timers: Timers(nextDeadline: { $0.kademlia.nextDeadline }) { node, now, _ in
                node.kademlia.fire(at: now, into: &node.outgoing)
            },
            events: Events { node, now, _ in
                guard let event = node.kademlia.nextEvent() else { return false }
                node.handle(event, at: now)
                return true
            })
    }

    @inline(__always) private static var gossip: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .gossip }) { node, message, now, _ in
                node.gossip.receive(
                    message.bytes, from: message.peer, at: now, into: &node.outgoing)
            },
            timers: Timers(nextDeadline: { $0.gossip.nextDeadline }) { node, now, _ in
                node.gossip.fire(at: now, into: &node.outgoing)
            },
            events: Events { node, now, outbox in
                guard let event = node.gossip.nextEvent() else { return false }
                node.handle(event, at: now, into: &outbox)
                return true
            })
    }

    /// Its messages count as the reachability module's, so it comes before that core.
    @inline(__always) private static var membership: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0 == .revocations || $0 == .certificates }) {
                node, message, now, outbox in
                let events = node.membership.receive(
                    message.bytes, from: message.peer,
                    presenting: node.certificate(of: message.peer),
                    &node.sessions.admission)
                node.apply(events, at: now, into: &outbox)
                node.announceMembers(at: now, into: &outbox)
            })
    }

    @inline(__always) private static var memberLists: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0 == .memberList }) { node, message, now, outbox in
                node.receive(memberList: message.bytes, from: message.peer, at: now, into: &outbox)
            })
    }

    @inline(__always) private static var policies: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .policies }) { node, message, now, _ in
                if message.kind == .policy, !node.takesSignatures(from: message.peer) { return }
                if node.isCatalogOfReplacedKey(message.bytes) { return }
                node.policies.revokedIDs = node.revocations.members
                node.policies.receive(
                    message.bytes, from: message.peer, at: now, into: &node.outgoing)
            },
            timers: Timers(nextDeadline: { $0.policies.nextDeadline }) { node, now, _ in
                node.policies.fire(at: now, into: &node.outgoing)
            })
    }

    @inline(__always) private static var placement: CoreWiring {
        CoreWiring(
            timers: Timers(nextDeadline: { $0.hosting.placement.nextDeadline }) { node, now, _ in
                // Flush pending neighborhood changes, so that placement doesn't act on stale data.
                if node.deadlines.placement != .never { node.updatePlacement(at: now) }
                node.hosting.placement.fire(at: now)
            },
            events: Events { node, now, _ in
                guard let event = node.hosting.placement.nextEvent() else { return false }
                node.host(at: now) { $0.handle(event, given: $1) }
                return true
            })
    }

    /// Obeys a new policy only after placement's earlier decisions have been applied.
    @inline(__always) private static var duties: CoreWiring {
        CoreWiring(
            events: Events { node, now, _ in
                guard let event = node.policies.nextEvent() else { return false }
                node.handle(event, at: now)
                return true
            })
    }

    @inline(__always) private static var pieces: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .pieces }) { node, message, now, _ in
                if message.kind == .askManifest,
                    node.asksStore(for: message.bytes, from: message.peer)
                {
                    return
                }
                node.pieceCore.receive(
                    message.bytes, from: message.peer, at: now, into: &node.outgoing)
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
    }

    @inline(__always) private static var pipelines: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .pipelines }) { node, message, now, _ in
                node.receivePipelineMessage(
                    message.kind, message.bytes, from: message.sender, at: now)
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
    }

    @inline(__always) private static var blocks: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .blocks }) { node, message, now, _ in
                node.receiveBlockMessage(message.bytes, from: message.peer, at: now)
            },
            timers: Timers(nextDeadline: { $0.blockFetcher.nextDeadline }) { node, now, _ in
                node.apply(node.blockFetcher.fire(at: now, into: &node.outgoing))
            })
    }

    @inline(__always) private static var circle: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .circle }) { node, message, now, _ in
                node.receiveCircleMessage(message.bytes, from: message.peer, at: now)
            },
            events: Events { node, now, _ in
                guard let event = node.circle.nextEvent() else { return false }
                node.handle(event, at: now)
                return true
            })
    }

    @inline(__always) private static var groups: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .groups }) { node, message, now, _ in
                node.receiveGroupMessage(message.bytes, from: message.peer, at: now)
            },
            timers: Timers(nextDeadline: { $0.groups.nextDeadline }) { node, now, _ in
                node.groups.fire(at: now)
                node.downloadToHelp(at: now)
            },
            events: Events { node, _, _ in node.emitGroupWork() })
    }

    @inline(__always) private static var workerSearch: CoreWiring {
        CoreWiring(
            timers: Timers(nextDeadline: { $0.workerSearch.nextDeadline }) { node, now, _ in
                node.searchWorkers(at: now)
            })
    }

    @inline(__always) private static var tasks: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .tasks }) { node, message, now, _ in
                node.receiveTaskMessage(message.bytes, from: message.peer, at: now)
            },
            timers: Timers(nextDeadline: {
                min($0.tasks.nextDeadline, $0.backlogRunner.nextDeadline)
            }) {
                node, now, _ in
                node.tasks.fire(at: now)
                node.backlogRunner.isDue = true
            },
            events: Events(repeats: false) { node, now, outbox in
                node.drainTasks(at: now, into: &outbox)
            })
    }

    @inline(__always) private static var accounting: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .accounting }) { node, message, now, _ in
                node.receiveAccounting(message.kind, message.bytes, from: message.peer, at: now)
            },
            timers: Timers(nextDeadline: { $0.accounting.nextDeadline }) { node, now, _ in
                node.fireAccounting(at: now)
            })
    }

    @inline(__always) private static var collection: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .collection }) { node, message, _, _ in
                node.receiveCollectionMessage(message.kind, message.bytes, from: message.peer)
            })
    }

    @inline(__always) private static var reachability: CoreWiring {
        CoreWiring(
            messages: Messages(accepts: { $0.module == .reachability }) {
                node, message, now, outbox in
                // The sender of a probe only needs the transport's acknowledgments.
                guard message.kind != .uplinkProbe else { return }
                node.receiveChannelMessage(
                    message.bytes, from: message.peer, at: now, into: &outbox)
            })
    }

    /// Its datagrams travel outside of sessions, so `Node.receive` passes them on.
    @inline(__always) private static var rendezvous: CoreWiring {
        CoreWiring(
            timers: Timers(nextDeadline: { $0.rendezvous.nextDeadline }) { node, now, outbox in
                node.rendezvous.fire(at: now, into: &outbox)
            })
    }

    @inline(__always) private static var verifier: CoreWiring {
        CoreWiring(
            events: Events { node, now, _ in node.advanceVerifier(at: now) })
    }

    /// The timers that belong to no single core.
    @inline(__always) private static var ownTimers: CoreWiring {
        CoreWiring(
            timers: Timers(nextDeadline: { $0.ownDeadline }) { node, now, outbox in
                node.fireOwn(at: now, into: &outbox)
            })
    }
}
