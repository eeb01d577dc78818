public import Identity
public import Primitives

/// A swarm as it is called on the local network: by the service `_bored._udp` of DNS-SD (RFC 6763),
/// with the beginning of the swarm's digest in its TXT record, so that others are passed by.
public struct LocalSwarm: Hashable, Sendable {
    public static let service = DNSName("_bored._udp.local")
    /// Where multicast DNS is spoken.
    public static let port: UInt16 = 5_353
    public static let groups = [
        PeerAddress(224, 0, 0, 251, port: port),
        PeerAddress(high: 0xFF02 << 48, low: 0xFB, port: port),
    ]

    /// `swarm=0f1e2d3c`
    let mark: String

    public init(_ key: SwarmKey) { mark = "swarm=" + key.digest.short }

    /// Asks for all nodes.
    public static var question: DNSMessage {
        var message = DNSMessage(isAnswer: false)
        message.questions = [DNSMessage.Question(service, .pointer)]
        return message
    }

    /// A node of this swarm, by a message of its own or of whoever speaks for it.
    public struct Node: Hashable, Sendable {
        public var instance: DNSName
        public var address: PeerAddress
    }

    /// The nodes of this swarm that a message tells of.
    ///
    /// - Parameters:
    ///   - source: who sent it.
    ///   - own: this machine's addresses in the network that it came from.
    public func nodes(
        in message: DNSMessage, from source: PeerAddress, own: [PeerAddress]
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

    /// Responses from any other port than 5353 must be ignored (RFC 6762 section 6).
    static func isResponse(_ message: DNSMessage, from source: PeerAddress) -> Bool {
        message.isAnswer && source.port == port
    }

    /// The address to reach a node at: the one that it spoke from, or else one that it named and
    /// that belongs to a local network. Link-local ones of IPv6 mean nothing without an interface.
    private static func near(
        _ named: [PeerAddress], source: PeerAddress, own: [PeerAddress]
    ) -> PeerAddress? {
        func isLinkLocal(_ address: PeerAddress) -> Bool { address.high >> 54 == 0xFE80 >> 6 }
        let isSource = { (address: PeerAddress) in
            address.high == source.high && address.low == source.low
        }
        if !isLinkLocal(source), named.isEmpty || named.contains(where: isSource) { return source }
        return named.first { address in
            let isNeighbour = !address.isIPv4 && own.contains { $0.high == address.high }
            return !isLinkLocal(address) && !address.isLoopback
                && (address.isPrivate || isNeighbour)
        }
    }
}
