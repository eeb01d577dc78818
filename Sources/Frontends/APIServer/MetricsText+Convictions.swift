import Primitives
package import Trust

extension MetricsText {
    package mutating func add(_ convictions: Convictions) {
        let standing = convictions.standing
        add(
            "convicted_nodes", .gauge,
            "Nodes with a proof of a wrong result, by whether this server has verified it.",
            [("proven", Conviction.Status.proven), ("accused", .accused)].map { name, status in
                .init(Double(standing.count { $0.status == status }), [.init("state", name)])
            })
    }
}
