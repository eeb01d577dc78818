package import Primitives

/// A node of the BitTorrent mainline DHT.
package struct MainlineNode: Hashable, Sendable {
    static let idByteCount = 20

    package var id: [UInt8]
    package var address: PeerAddress

    package init(id: [UInt8], address: PeerAddress) { (self.id, self.address) = (id, address) }

    /// Whether the ID derives from the IP address (BEP 42). Such a node can't have placed itself
    /// next to an info hash.
    package var hasSecureID: Bool {
        let input = UInt32(truncatingIfNeeded: address.low) & 0x030F_3FFF | UInt32(id[19]) << 29
        // The CRC-32C of four big-endian bytes.
        var sum = ~input.byteSwapped
        for _ in 0..<32 { sum = sum >> 1 ^ (sum & 1 == 0 ? 0 : 0x82F6_3B78) }
        return ~sum >> 11 == id.prefix(3).reduce(0) { $0 << 8 | UInt32($1) } >> 3
    }
}

/// A KRPC query (BEP 5) from a read-only node (BEP 43), which no other node will query.
enum MainlineQuery: Sendable {
    case getPeers
    /// Without a port, the recipient stores the one that the datagram came from.
    case announce(token: [UInt8], port: UInt16?)

    func encoded(infoHash: [UInt8], from id: [UInt8], transaction: [UInt8]) -> [UInt8] {
        var name = "get_peers"
        var arguments: [(String, Bencode)] = [("id", .bytes(id)), ("info_hash", .bytes(infoHash))]
        if case .announce(let token, let port) = self {
            name = "announce_peer"
            arguments.insert(("implied_port", .integer(port == nil ? 1 : 0)), at: 1)
            // Some nodes refuse port 0 even if it is implied.
            arguments += [("port", .integer(Int(port ?? 7_777))), ("token", .bytes(token))]
        }
        return Bencode.dictionary([
            ("a", .dictionary(arguments)), ("q", .text(name)), ("ro", .integer(1)),
            ("t", .bytes(transaction)), ("y", .text("q")),
        ]).encoded
    }
}

/// A KRPC response, without the addresses that a stranger must not make this node contact.
package struct MainlineReply: Sendable {
    package var transaction: [UInt8]
    package var id: [UInt8]
    /// What an announcement to the sender has to repeat.
    package var token: [UInt8]?
    package var nodes: [MainlineNode] = []
    /// The addresses that were announced under the info hash.
    package var peers: [PeerAddress]
    /// Where the sender sees this node (BEP 42).
    package var seenAddress: PeerAddress?

    /// Throws for queries and errors too.
    package init(decoding bytes: [UInt8]) throws(WireError) {
        var rest = bytes[...]
        let message = try Bencode(from: &rest)
        guard let transaction = message["t"]?.bytes, let body = message["r"],
            let id = body["id"]?.bytes, id.count == MainlineNode.idByteCount
        else { throw .invalid }
        (self.transaction, self.id) = (transaction, id)
        token = body["token"]?.bytes.flatMap {
            $0.count <= Limits.mainlineTokenByteCount ? $0 : nil
        }
        peers = (body["values"]?.list ?? []).compactMap { PeerAddress(compact: $0.bytes ?? []) }
        seenAddress = message["ip"]?.bytes.flatMap(PeerAddress.init(compact:))
        let listed = body["nodes"]?.bytes ?? []
        for index in 0..<min(listed.count / 26, RendezvousSettings.closestCount) {
            let entry = listed[(26 * index)...].prefix(26)
            guard let address = PeerAddress(compact: Array(entry.suffix(6))) else { continue }
            nodes.append(MainlineNode(id: Array(entry.dropLast(6)), address: address))
        }
    }
}

extension PeerAddress {
    /// Reads an IPv4 address and port. Nil unless the host is public and the port unprivileged.
    fileprivate init?(compact bytes: [UInt8]) {
        guard bytes.count == 6 else { return nil }
        let port = UInt16(bytes[4]) << 8 | UInt16(bytes[5])
        self.init(bytes[0], bytes[1], bytes[2], bytes[3], port: port)
        guard !isPrivate, !isOfNoHost, !isUnspecified, port >= 1_024 else { return nil }
    }
}
