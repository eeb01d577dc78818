import Discovery
public import Identity
import Platform
public import Primitives
import Synchronization

/// Searches the local network for nodes, with backoff, on behalf of a caller that has no peers.
public final class LocalSearch: Sendable {
    /// The backoff state of repeated mDNS queries for nodes on the local network.
    private struct Pace {
        var next = Instant.origin
        var wait = Interval.zero
        var lastCall = Instant.origin
    }

    private let swarm: SwarmKey
    private let pace = Mutex(Pace())

    public init(for swarm: SwarmKey) { self.swarm = swarm }

    /// Queries the local network by mDNS and returns the addresses of the nodes that respond; empty
    /// if the backoff does not allow another query yet.
    public func look() -> [PeerAddress] {
        let isTime = pace.withLock { pace in
            let now = SystemClock.now()
            // A long gap between calls means that the caller had peers, so reset the backoff.
            if now.since(pace.lastCall) > DiscoverySettings.forgetTime { pace = Pace() }
            pace.lastCall = now
            guard pace.next <= now else { return false }
            pace.wait = DiscoverySettings.wait(after: pace.wait)
            pace.next = now + pace.wait
            return true
        }
        return isTime ? LocalNetwork.look(for: swarm, patience: DiscoverySettings.lookTime) : []
    }
}
