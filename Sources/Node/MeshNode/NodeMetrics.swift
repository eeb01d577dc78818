public import Accounting
internal import Gossip
internal import Groups
internal import Kademlia
internal import Pieces
internal import Pipelines
internal import Policies
public import Primitives
internal import Rendezvous
internal import Sessions
public import Tasks
internal import Wire

/// Every counter of a node at one moment: what it did, and what it dropped and why.
public struct NodeMetrics: Sendable {
    let node: NodeCounters
    let sessions: SessionCounters
    let kademlia: KademliaCounters
    let gossip: GossipCounters
    let policies: PolicyCounters
    let pieces: PieceCounters
    let pipelines: PipelineCounters
    let groups: GroupCounters
    let rendezvous: RendezvousCounters
    public let accounting: AccountingCounters
    public let tasks: TaskCounters
    /// The number of batches' requests and results that the node keeps.
    public let backlogTaskCount: Int

    /// A node's counters as names and values, grouped by module for display.
    public var modules: [ModuleCounters] {
        [
            ModuleCounters("sessions", sessions), ModuleCounters("kademlia", kademlia),
            ModuleCounters("gossip", gossip), ModuleCounters("shards", pieces),
            ModuleCounters("pipelines", pipelines), ModuleCounters("node", node),
            ModuleCounters("accounting", accounting), ModuleCounters("sent", node.sent),
            ModuleCounters("policies", policies), ModuleCounters("tasks", tasks),
            ModuleCounters("groups", groups), ModuleCounters("rendezvous", rendezvous),
        ]
    }
}

/// The node's own counters of traffic and dropped work. Each core has separate counters.
public struct NodeCounters: NamedCounters, Hashable {
    public var unknownKinds: UInt64 = 0
    public var messagesWithoutRecord: UInt64 = 0
    public var messagesRefused: UInt64 = 0
    public var malformedChannelMessages: UInt64 = 0
    /// Messages dropped by the per-peer rate limiter.
    public var overdrawn: UInt64 = 0
    public var notesLeftOut: UInt64 = 0
    /// The message bytes that each protocol has handed to the transport for sending.
    public var sent = ModuleTraffic()

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "unknownKinds": unknownKinds,
            "lettersWithoutRecord": messagesWithoutRecord,
            "lettersRefused": messagesRefused,
            "malformedChannelMessages": malformedChannelMessages,
            "overdrawn": overdrawn,
            "notesLeftOut": notesLeftOut,
        ]
    }
}

/// The message bytes of each protocol, such as gossip or the DHT, excluding packet overhead.
public struct ModuleTraffic: NamedCounters, Hashable {
    public private(set) var kademlia: UInt64 = 0
    public private(set) var gossip: UInt64 = 0
    public private(set) var pieces: UInt64 = 0
    public private(set) var pipelines: UInt64 = 0
    public private(set) var reachability: UInt64 = 0
    public private(set) var circle: UInt64 = 0
    public private(set) var accounting: UInt64 = 0
    public private(set) var policies: UInt64 = 0
    public private(set) var tasks: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "kademlia": kademlia, "gossip": gossip, "shards": pieces, "pipelines": pipelines,
            "reachability": reachability, "circle": circle, "accounting": accounting,
            "policies": policies, "tasks": tasks,
        ]
    }

    mutating func add(_ message: [UInt8]) {
        guard let first = message.first, let kind = MessageKind(rawValue: first) else { return }
        let count = UInt64(message.count)
        switch kind.module {
        case .kademlia: kademlia += count
        case .gossip: gossip += count
        case .pieces: pieces += count
        case .pipelines, .blocks: pipelines += count
        case .reachability: reachability += count
        case .circle, .groups: circle += count
        case .accounting, .collection, .verdicts: accounting += count
        case .policies: policies += count
        case .tasks: tasks += count
        }
    }

    public mutating func add(_ other: ModuleTraffic) {
        kademlia += other.kademlia
        gossip += other.gossip
        pieces += other.pieces
        pipelines += other.pipelines
        reachability += other.reachability
        circle += other.circle
        accounting += other.accounting
        policies += other.policies
        tasks += other.tasks
    }
}
