package import Identity
package import MeshNode
package import Pipelines
public import Primitives
package import Simulation
public import TestNetwork
import Wire

/// A whole node in a `PeerNetwork`, and how its computer behaves.
open class Peer: NetworkNode<PeerAddress> {
    package var node: Node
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
    /// Every effect of its node so far.
    package internal(set) var effects: [NodeEffect] = []
    package internal(set) var openedCacheCount = 0
    var busyUntil = Instant.origin
    /// How often its node has stopped. Work that was begun before is lost.
    var stopCount = 0

    package init(_ node: consuming Node, at address: PeerAddress, store: any SimulatedStore) {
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

    package var keys: NodeKeys { read { $0.keys } }
    package var id: NodeID { keys.id }

    /// Reads through an `inout` argument, because a plain read would copy the node's tables.
    package func read<Value>(_ body: (inout Node) -> Value) -> Value { body(&node) }
}
