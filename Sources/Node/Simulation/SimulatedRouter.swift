public import Primitives

/// A router between a home and the internet. It gives packets an address of its own, and lets in
/// what its kind allows.
public final class SimulatedRouter {
    public enum Kind: Sendable {
        /// One outer port for each inner address; only who was called there may answer.
        case cone
        /// The same, but anybody may call.
        case fullCone
        /// Another outer port for each peer.
        case symmetric
        /// Translates nothing; only who was called may answer.
        case firewall
    }

    private struct Mapping {
        let inner: PeerAddress
        /// Whose packets alone may use it; nil where the kind has one for all.
        let peer: PeerAddress?
        let outer: PeerAddress
        /// Who was called, and when.
        var called: [PeerAddress: Instant] = [:]
        var usedAt: Instant
    }

    public let kind: Kind
    /// Its outer host; changes by `move`.
    public private(set) var host: PeerAddress
    /// How long it remembers what was not used.
    public var lifetime = Interval.seconds(30)
    /// Whether it admits every port of a host that was called (an address-restricted cone).
    public var filtersByHostOnly = false
    /// A port forward: what arrives at this port of its outer host goes to an inner address.
    public var forward: (port: UInt16, inner: PeerAddress)?
    private var mappings: [Mapping] = []
    private var nextPort: UInt16 = 20_000

    /// - Parameter host: any port.
    public init(_ kind: Kind, host: PeerAddress) {
        self.kind = kind
        self.host = host
    }

    /// Another address outside: all that it knew is gone.
    public func move(to host: PeerAddress) {
        self.host = host
        mappings = []
    }

    /// Where a packet from inside seems to come from.
    public func translate(_ inner: PeerAddress, to peer: PeerAddress, at now: Instant)
        -> PeerAddress
    {
        if let forward, forward.inner == inner {
            return PeerAddress(high: host.high, low: host.low, port: forward.port)
        }
        mappings.removeAll { now.since($0.usedAt) > lifetime }
        let wanted = kind == .symmetric ? peer : nil
        let known = mappings.firstIndex { $0.inner == inner && $0.peer == wanted }
        let index = known ?? mappings.count
        if known == nil {
            var outer = host
            outer.port = nextPort
            nextPort = 20_000 + (nextPort - 20_000 + 7) % 40_000
            mappings.append(
                Mapping(
                    inner: inner, peer: wanted, outer: kind == .firewall ? inner : outer,
                    usedAt: now))
        }
        mappings[index].called[filterKey(peer)] = now
        mappings[index].usedAt = now
        return mappings[index].outer
    }

    /// The machine inside that gets a packet from outside; nil where the router drops it.
    public func receiver(of outer: PeerAddress, from peer: PeerAddress, at now: Instant)
        -> PeerAddress?
    {
        if let forward, forward.port == outer.port { return forward.inner }
        let peer = filterKey(peer)
        mappings.removeAll { now.since($0.usedAt) > lifetime }
        guard let index = mappings.firstIndex(where: { $0.outer == outer }) else { return nil }
        if kind != .fullCone {
            guard let calledAt = mappings[index].called[peer], now.since(calledAt) <= lifetime
            else { return nil }
            mappings[index].called[peer] = now
        }
        mappings[index].usedAt = now
        return mappings[index].inner
    }

    private func filterKey(_ peer: PeerAddress) -> PeerAddress {
        filtersByHostOnly ? PeerAddress(high: peer.high, low: peer.low, port: 0) : peer
    }
}
