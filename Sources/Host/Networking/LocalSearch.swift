import Discovery
public import Identity
import Platform
public import Primitives
import Synchronization

/// Looks for nodes on the local network whenever somebody has no peer, ever more rarely.
public final class LocalSearch: Sendable {
    private struct Pace {
        var next = Instant.origin
        var wait = Interval.zero
        var lastCall = Instant.origin
    }

    private let swarm: SwarmKey
    private let pace = Mutex(Pace())

    public init(for swarm: SwarmKey) { self.swarm = swarm }

    /// Nodes that answer now; none where it is too early to ask again.
    public func look() -> [PeerAddress] {
        let isTime = pace.withLock { pace in
            let now = SystemClock.now()
            // There were peers meanwhile.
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
