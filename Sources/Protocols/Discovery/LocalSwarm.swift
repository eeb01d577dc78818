public import Identity
public import Primitives

/// A swarm's identity in DNS-SD (RFC 6763): the service `_bored._udp`, with a prefix of the swarm's
/// digest in the TXT record so that other swarms can be ignored.
public struct LocalSwarm: Hashable, Sendable {
    public static let service = DNSName("_bored._udp.local")
    /// The UDP port of mDNS, and its IPv4 and IPv6 multicast groups.
    public static let port: UInt16 = 5_353
    public static let groups = [
        PeerAddress(224, 0, 0, 251, port: port),
        PeerAddress(high: 0xFF02 << 48, low: 0xFB, port: port),
    ]

    /// The entry in a node's DNS-SD TXT record that identifies its swarm, such as `swarm=0f1e2d3c`.
    let mark: String

    public init(_ key: SwarmKey) { mark = "swarm=" + key.digest.short }
    private init(mark: String) { self.mark = mark }

    /// Stands for every swarm in a search.
    public static let any = LocalSwarm(mark: "")

    /// The mDNS query that asks all BoredMesh nodes on a local network to announce themselves.
    public static var question: DNSMessage {
        var message = DNSMessage(isAnswer: false)
        message.questions = [DNSMessage.Question(service, .pointer)]
        return message
    }

    /// A discovered node of this swarm, announced by itself or by an mDNS reflector.
    public struct Node: Hashable, Sendable {
        public var instance: DNSName
        public var address: PeerAddress
    }

    /// The nodes of this swarm that an mDNS response announces.
    ///
    /// - Parameters:
    ///   - source: The message's sender.
    ///   - own: This machine's addresses in the network that the message came from.
    public func nodes(
        in message: DNSMessage, from source: PeerAddress, own: [LinkAddress]
    ) -> [Node] {
        guard Self.isResponse(message, from: source) else { return [] }
        let records = message.answers + message.additions
        return records.prefix(Limits.localNodeCount * 8).flatMap { record -> [Node] in
            guard record.name == Self.service, record.seconds > 0,
                case .pointer(let instance) = record.content
            else { return [] }
            let about = records.filter { $0.name == instance }.map(\.content)
            let isMember = about.contains { content in
                if case .text(let texts) = content {
                    self == .any || texts.contains(mark)
                } else {
                    false
                }
            }
            guard isMember else { return [] }
            for case .service(let port, let host) in about {
                let places = records.compactMap { record -> PeerAddress? in
                    guard record.name == host, case .address(let address) = record.content else {
                        return nil
                    }
                    return address
                }
                let addresses = Self.near(places, source: source, own: own)
                    .map { PeerAddress(high: $0.high, low: $0.low, port: port) }
                    .filter { !$0.isUnspecified }
                if addresses.isEmpty { continue }
                return addresses.map { Node(instance: instance, address: $0) }
            }
            return []
        }
    }

    /// Whether a DNS message is a valid mDNS response. Responses from any port other than 5353 must
    /// be ignored (RFC 6762 section 6).
    static func isResponse(_ message: DNSMessage, from source: PeerAddress) -> Bool {
        message.isAnswer && source.port == port
    }

    /// The addresses at which to dial a node found by mDNS: one in a subnet of this machine, or
    /// else both its IPv6 link-local address and one that a router may reach.
    private static func near(
        _ named: [PeerAddress], source: PeerAddress, own: [LinkAddress]
    ) -> [PeerAddress] {
        func isOnLink(_ address: PeerAddress) -> Bool { own.contains { $0.reaches(address) } }
        // Otherwise the source may be a reflector, and the node on another link.
        let isFromNode = named.isEmpty || named.contains(where: source.hasSameHost)
        let all = (isFromNode ? [source] : []) + named.filter { !$0.isLoopback }
        let routable = all.filter { !$0.isIPv6LinkLocal }
        if let neighbor = routable.first(where: isOnLink) { return [neighbor] }
        let linkLocal = isFromNode && !named.isEmpty ? all.first(where: isOnLink) : nil
        let routed = routable.first { $0 == source || $0.isPrivate }
        return [linkLocal, routed].compactMap { $0 }
    }
}
