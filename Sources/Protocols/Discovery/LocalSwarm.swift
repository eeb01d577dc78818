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
        return records.prefix(Limits.localNodeCount * 8).compactMap { record in
            guard record.name == Self.service, record.seconds > 0,
                case .pointer(let instance) = record.content
            else { return nil }
            let about = records.filter { $0.name == instance }.map(\.content)
            let isMember = about.contains { content in
                if case .text(let texts) = content { texts.contains(mark) } else { false }
            }
            guard isMember else { return nil }
            for case .service(let port, let host) in about {
                let places = records.compactMap { record -> PeerAddress? in
                    guard record.name == host, case .address(let address) = record.content else {
                        return nil
                    }
                    return address
                }
                guard let place = Self.near(places, source: source, own: own) else { continue }
                let address = PeerAddress(high: place.high, low: place.low, port: port)
                return address.isUnspecified ? nil : Node(instance: instance, address: address)
            }
            return nil
        }
    }

    /// Whether a DNS message is a valid mDNS response. Responses from any port other than 5353 must
    /// be ignored (RFC 6762 section 6).
    static func isResponse(_ message: DNSMessage, from source: PeerAddress) -> Bool {
        message.isAnswer && source.port == port
    }

    /// The address at which to dial a node found by mDNS: the response's source, or else an
    /// announced address on a local network. IPv6 link-local addresses are skipped, since they need
    /// an interface.
    private static func near(
        _ named: [PeerAddress], source: PeerAddress, own: [LinkAddress]
    ) -> PeerAddress? {
        func isLinkLocal(_ address: PeerAddress) -> Bool { address.high >> 54 == 0xFE80 >> 6 }
        let isSource = { (address: PeerAddress) in
            address.high == source.high && address.low == source.low
        }
        if !isLinkLocal(source), named.isEmpty || named.contains(where: isSource) { return source }
        return named.first { address in
            let isNeighbour = !address.isIPv4 && own.contains { $0.reaches(address) }
            return !isLinkLocal(address) && !address.isLoopback
                && (address.isPrivate || isNeighbour)
        }
    }
}
