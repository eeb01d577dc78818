package import Pipelines
package import Primitives

/// What recent refusals have shown of other clients' load on each node. It is fresher than gossip.
package struct RefusedLoads: Sendable {
    private typealias Table = OrderedTable<NodeID, (count: Int, until: Instant)>

    private static let nodeLimit = 512
    private static let lifetimes = (
        interactive: Interval.seconds(10), background: Interval.seconds(60)
    )

    private var interactive = Table()
    private var background = Table()

    package init() {}

    /// Records that a node had no room for an offer, beside this node's other open stages.
    package mutating func add(_ stage: StageAssignment, beside open: OpenStages, at now: Instant) {
        guard let limit = stage.terms.loadLimit else { return }
        let own = open.count(on: stage.node, against: stage.terms.isBackground)
        func add(to table: inout Table, for lifetime: Interval) {
            if table.count >= Self.nodeLimit { table.removeAll { $1.until <= now } }
            guard table.count < Self.nodeLimit else { return }
            table[stage.node] = (max(0, limit - own), now + lifetime)
        }
        if stage.terms.isBackground {
            add(to: &background, for: Self.lifetimes.background)
        } else {
            add(to: &interactive, for: Self.lifetimes.interactive)
        }
    }

    /// The other clients' stages on a node that would not give way to a request, if known.
    func count(on node: NodeID, against isBackground: Bool, at now: Instant) -> Int? {
        (isBackground ? background : interactive)[node].flatMap { $0.until > now ? $0.count : nil }
    }
}
