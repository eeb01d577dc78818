public import Primitives

/// The reachability field of a node record: the node's NAT type and home relays. Protocol.md
/// specifies the format.
public struct Reach: Hashable, Sendable {
    /// The kind of NAT or firewall in front of a node, for one IP version.
    public enum Access: UInt8, Sendable {
        case unknown = 0
        /// The node is publicly reachable: unsolicited packets arrive.
        case open = 1
        /// The node is behind a cone NAT: only replies arrive, and all peers see the same address.
        case steady = 2
        /// The node is behind a symmetric NAT: only replies arrive, and each peer sees a different
        /// address.
        case hard = 3
    }

    /// A home relay: a peer that a node behind NAT stays connected to, and that opens relay
    /// circuits so that others can reach the node.
    public struct Anchor: Hashable, Sendable {
        /// The first eight bytes of a home relay's node ID, which identify the relay in a node
        /// record.
        public var idPrefix: UInt64
        public var address: PeerAddress

        public init(_ id: NodeID, at address: PeerAddress) {
            idPrefix = Self.prefix(of: id)
            self.address = address
        }

        fileprivate init(idPrefix: UInt64, address: PeerAddress) {
            self.idPrefix = idPrefix
            self.address = address
        }

        public func isOf(_ id: NodeID) -> Bool { Self.prefix(of: id) == idPrefix }

        private static func prefix(of id: NodeID) -> UInt64 {
            id.bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        }
    }

    public var ipv4: Access
    public var ipv6: Access
    /// Whether the node relays packets for other nodes.
    public var isRelay: Bool
    public var anchors: [Anchor]

    public init(
        ipv4: Access = .unknown, ipv6: Access = .unknown, isRelay: Bool = false,
        anchors: [Anchor] = []
    ) {
        precondition(anchors.count <= Limits.anchorCount)
        self.ipv4 = ipv4
        self.ipv6 = ipv6
        self.isRelay = isRelay
        self.anchors = anchors
    }

    /// Whether the node is publicly reachable over IPv4 or IPv6.
    public var isOpen: Bool { ipv4 == .open || ipv6 == .open }

    /// Whether a new peer needs a relay circuit to reach the node.
    public var isHidden: Bool {
        !isOpen && (!anchors.isEmpty || ipv4 != .unknown || ipv6 != .unknown)
    }

    /// Decodes the reachability field of a node record. Returns nil if the field is empty or
    /// malformed. Data added by later versions is ignored.
    init?(from reader: inout ByteReader) {
        guard let first = try? reader.readUInt8(),
            let ipv4 = Access(rawValue: first & 3), let ipv6 = Access(rawValue: first >> 2 & 3),
            let count = try? reader.readCount(limit: Limits.anchorCount)
        else { return nil }
        self.init(ipv4: ipv4, ipv6: ipv6, isRelay: first & 16 != 0)
        for _ in 0..<count {
            guard let prefix = try? reader.readUInt64(), let address = try? reader.readAddress()
            else { return nil }
            anchors.append(Anchor(idPrefix: prefix.byteSwapped, address: address))
        }
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 2 + 27 * anchors.count)
        writer.write(ipv4.rawValue | ipv6.rawValue << 2 | (isRelay ? 16 : 0))
        writer.writeVarint(anchors.count)
        for anchor in anchors {
            writer.write(anchor.idPrefix.byteSwapped)
            writer.write(anchor.address)
        }
        return writer.bytes
    }
}
