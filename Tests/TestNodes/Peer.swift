package import Identity
package import MeshNode
package import Pieces
package import Pipelines
public import Primitives
package import Simulation
public import TestNetwork
package import Wire

/// A whole node in a `PeerNetwork`, and how its computer behaves.
open class Peer: NetworkNode<PeerAddress> {
    package var node: Node
    package let keys: NodeKeys
    package let driver: DriverState
    /// How far its clock is ahead of the others'.
    package var clockLead = Interval.zero
    /// Whether the layers on its disk are what they should be.
    package var canLoad = true
    /// How many KV caches fit into its memory.
    package var cacheCountMaximum = Int.max
    package var ignoresOffers = false
    /// The time that each step takes, besides the network's `layerTime`.
    package var computeTime = Interval.zero
    /// The step whose result it falsifies.
    package var falseStepIndex: Int?
    package var caches: Set<RequestID> = []
    var busyUntil = Instant.origin
    /// How often its node has stopped. Work that was begun before is lost.
    var stopCount = 0

    // What its node has asked for and reported.

    /// How many KV caches were asked for, and how many were opened.
    package var openCacheCount = 0
    package var openedCacheCount = 0
    /// The model of the last KV cache that was asked for.
    package var openedModel: Digest?
    package var computeCount = 0
    package var ownerQuestionCount = 0
    package var stored: [SignedManifest] = []
    package var unloaded: [Digest] = []
    package var blockWork: [BlockWork] = []
    package var evidence: [Evidence] = []
    package var notes: [NodeLogEntry] = []
    package var opened: [RequestID: [StageAssignment]] = [:]
    package var failed: [RequestID: RequestEnd] = [:]
    package var waiting: [RequestID: RequestEnd] = [:]
    package var done: [Step] = []
    package var receipts: [StageReceipt] = []
    package var found: [SignedManifest] = []
    package var denied: [ManifestQuery] = []
    /// The peers that have replied to its requests for node states.
    package var answered: [NodeID] = []
    /// The answer to each piece that it has handed off.
    package var handedOff: [Digest: Bool] = [:]

    package init(_ node: consuming Node, at address: PeerAddress, store: any SimulatedStore) {
        keys = node.keys
        self.node = node
        driver = DriverState(store: store)
        super.init(address: address)
    }

    /// The deadline by the network's clock.
    open override var nextDeadline: Instant {
        let deadline = read { $0.nextDeadline }
        return deadline == .never
            ? .never : .origin + max(.zero, deadline.since(.origin) - clockLead)
    }

    package var id: NodeID { keys.id }

    /// Reads through an `inout` argument, because a plain read would copy the node's tables.
    package func read<Value>(_ body: (inout Node) -> Value) -> Value { body(&node) }

    func record(_ effect: NodeEffect, at now: Instant) {
        switch effect {
        case .findOwnerModel: ownerQuestionCount += 1
        case .storeManifest(let manifest): stored.append(manifest)
        case .unload(let model): unloaded.append(model)
        case .blocks(let work): blockWork.append(work)
        case .keepConviction(_, let bytes?):
            if let proof = try? Evidence(decoding: bytes) { evidence.append(proof) }
        case .stage(.openCache(let offer)) where !ignoresOffers:
            openCacheCount += 1
            openedModel = offer.model
        case .stage(.compute): computeCount += 1
        case .event(.note(let note)): notes.append(note)
        case .event(.requestOpened(let id, let chain)): opened[id] = chain
        case .event(.requestFailed(let id, let end)): failed[id] = end
        case .event(.requestWaiting(let id, _)): waiting[id] = read { $0.obstacle(to: id, at: now) }
        case .event(.stepDone(let step)): done.append(step)
        case .event(.receiptArrived(let receipt)): receipts.append(receipt)
        case .event(.manifestFound(let manifest)): found.append(manifest)
        case .event(.manifestMissing(let query)): denied.append(query)
        case .event(.statesArrived(let sender, _)): answered.append(sender)
        case .event(.pieceHandedOff(let root, _, let isKept)): handedOff[root] = isKept
        default: break
        }
    }
}
