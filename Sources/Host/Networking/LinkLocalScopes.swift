import Platform
import Primitives

/// Finds the interface for an IPv6 link-local peer. An interface index means nothing to another
/// machine, so addresses in records, invite codes and the cores have none.
struct LinkLocalScopes {
    /// How long the list of interfaces is reused, since reading it takes many system calls.
    private static let cacheTime = Interval.seconds(1)

    /// The interface on which each peer's last datagram arrived.
    var heard = RecentPeers<UInt32>()
    private var all: [UInt32] = []
    private var expiry = Instant.origin

    /// The interfaces on which to send to a peer: all local networks until it has been heard.
    mutating func scopes(of peer: PeerAddress) -> [UInt32] {
        if let scope = heard[peer] { return [scope] }
        let now = SystemClock.now()
        if expiry <= now { (all, expiry) = (Link.searched().map(\.index), now + Self.cacheTime) }
        return all
    }
}
