import Identity
import MeshNode
import Networking
import Primitives
import Runtime

/// Resolves the `--peer` names again while one of those peers is missing. Its container may start
/// later than this one, or its home may have a new address.
struct ContactSearch: ~Copyable {
    /// A node that is in touch with this many of the named peers does not miss the others.
    private static let enoughCount = 8

    private var resolver: NameResolver
    private var latest: NameResolver.Answer?
    private var hasComplained = false

    init(_ names: [PeerName]) { resolver = NameResolver(names) }

    /// Passes resolved addresses to the node, and returns when to call this again.
    mutating func advance(_ loop: inout NodeLoop, _ log: NodeLog) throws -> Instant {
        let answer = try resolver.advance(isMetered: loop.node.record.isMetered) { [latest] in
            guard let latest, !loop.node.isAlone else { return true }
            let count = latest.addresses.count(where: Set(loop.node.addressesInTouch).contains)
            return count < Self.enoughCount
                && (count < latest.addresses.count || latest.error != nil)
        }
        if let answer { take(answer, &loop, log) }
        return resolver.nextDeadline
    }

    /// Why a name did not resolve in the latest round.
    var error: ResolveError? { latest?.error }

    mutating func hurry() { resolver.hurry() }

    private mutating func take(_ found: NameResolver.Answer, _ loop: inout NodeLoop, _ log: NodeLog)
    {
        var answer = found
        if let error = answer.error, !hasComplained {
            log.write("waiting", "for a peer: \(error)")
            hasComplained = true
        }
        if loop.address.isIPv4, let other = answer.addresses.first {
            answer.addresses.removeAll { !$0.isIPv4 }
            if answer.addresses.isEmpty, !hasComplained {
                hasComplained = true
                log.write(
                    "waiting",
                    "for a peer: \(other) is IPv6-only, but this node is on IPv4. Start it with "
                        + "--listen [::]:\(loop.address.port)")
            }
        }
        // A name that fails to resolve keeps its addresses.
        let former = answer.error == nil ? latest?.addresses ?? [] : []
        latest = answer
        loop.with { node, now, outbox in
            node.forgetBootstrapPeers(Set(former).subtracting(answer.addresses).sorted())
            node.meet(answer.addresses, at: now, into: &outbox)
        }
    }
}
