public import Primitives

/// A simulated NAT or firewall between a home network and the internet. It translates the source
/// address of outgoing packets and filters incoming ones according to its kind.
public final class SimulatedRouter {
    /// The address translation and filtering behavior of a router.
    public enum Kind: Sendable {
        /// A restricted-cone NAT: one external port per internal address, open only to peers that
        /// were contacted from it.
        case cone
        /// A full-cone NAT: one external port per internal address, open to any sender.
        case fullCone
        /// A symmetric NAT: a different external port for each peer.
        case symmetric
        /// A stateful firewall: no translation, and only contacted peers can reply.
        case firewall
    }

    /// A NAT table entry that maps an internal address to an external one.
    private struct Mapping {
        let inner: PeerAddress
        /// The only peer that a NAT mapping is for, or nil if one mapping serves all peers.
        let peer: PeerAddress?
        let outer: PeerAddress
        /// When a packet was last exchanged with each peer that was contacted through a NAT
        /// mapping.
        var called: [PeerAddress: Instant] = [:]
        var usedAt: Instant
    }

    public let kind: Kind
    /// A simulated router's external IP address, which can change during a run.
    public private(set) var host: PeerAddress
    /// The time after which an unused NAT mapping expires.
    public var lifetime = Interval.seconds(30)
    /// Whether the router admits every port of a contacted host (an address-restricted cone).
    public var filtersByHostOnly = false
    /// A port forward from an external port to an internal address.
    public var forward: (port: UInt16, inner: PeerAddress)?
    private var mappings: [Mapping] = []
    private var nextPort: UInt16 = 20_000

    /// Creates a simulated NAT or firewall.
    ///
    /// - Parameter host: The router's external address. Its port is ignored.
    public init(_ kind: Kind, host: PeerAddress) {
        self.kind = kind
        self.host = host
    }

    /// Changes a simulated router's external address and drops all its NAT mappings.
    public func move(to host: PeerAddress) {
        self.host = host
        mappings = []
    }

    /// Returns the source address of an outgoing packet after NAT, creating a mapping if needed.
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

    /// Returns the internal destination of an incoming packet, or nil if the router drops it.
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
