public import Primitives

/// The flags byte of a node record. All of its bits are assigned: new features use `Capabilities`.
public struct RecordFlags: OptionSet, Hashable, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The node's owner pays for traffic by the byte.
    public static let metered = RecordFlags(rawValue: 1 << 0)
    /// The node is an ephemeral client that exists for one prompt or query. It holds no layers and
    /// is not added to peers' tables.
    public static let transient = RecordFlags(rawValue: 1 << 1)
    /// A node record flag: the node claims its work as a stage, and signs vouchers as a client.
    public static let keepsAccounts = RecordFlags(rawValue: 1 << 2)
    /// A node record flag: the node applies and forwards its fleet's policy, and reports its
    /// status.
    public static let followsPolicies = RecordFlags(rawValue: 1 << 3)
    /// A node record flag: the node keeps a separate prefix cache for each of a client's customers.
    public static let separatesCaches = RecordFlags(rawValue: 1 << 4)
    /// A node record flag: the node answers questions about tasks, and may run some.
    public static let runsTasks = RecordFlags(rawValue: 1 << 5)
    /// A node record flag: the node supports the protocol extensions for slow links, such as
    /// reduced-precision activations. See the section on versioning in Protocol.md.
    public static let linkAware = RecordFlags(rawValue: 1 << 6)
    /// A node record flag: the node assumes that quiet gossip neighbors are alive, and probes them
    /// before concluding otherwise.
    public static let patient = RecordFlags(rawValue: 1 << 7)
}

/// The arithmetic rules that a node implements to compute bit-identical results. Nodes with
/// different rules are never combined in one chain.
public enum ArithmeticScheme: UInt8, Sendable {
    /// The deterministic arithmetic exact-1 (docs/specs/arithmetic.md), with which every node
    /// computes the same bits.
    case exact1 = 1
}

/// A node's signed description of itself, modeled on Ethereum's ENR (EIP-778). Protocol.md
/// specifies the format.
///
/// The record with the highest sequence number wins. Bytes after the known fields are preserved and
/// covered by the signature, so that later versions can add fields. It is an immutable class,
/// because a node has each record in many tables.
public final class NodeRecord: Hashable, Sendable {
    public static let version: UInt8 = 1
    private static let addressByteCount = 19
    /// The tag of the field with the memory for KV caches, and its largest value, in KiB.
    private static let cacheField = (tag: UInt8(2), limit: 1 << 34)
    /// What the software field holds if a node reports no version, but has later fields to send.
    private static let unknownSoftware = SoftwareVersion(0, 0, 0)

    public let flags: RecordFlags
    public let scheme: UInt8
    public let sequence: UInt64
    public let signingKey: PublicKey
    public let agreementKey: PublicKey
    public let puzzleNonce: UInt64
    /// The region that a node reports for itself: at most eight ASCII bytes, or empty if its owner
    /// set none.
    public let region: String
    public let addresses: [PeerAddress]
    /// How peers can reach the node: its NAT type and home relays. Nil for older nodes, which
    /// neither report this nor accept relayed connections.
    public let reach: Reach?
    /// The uplink rate and packet loss that a node reports in its record, or nil until it has
    /// measured them. Present only if the record also has a reachability field.
    public let uplink: UplinkClaim?
    /// The version of the program that a node runs. Nil for older nodes, and if the record had no
    /// room for it.
    public let software: SoftwareVersion?
    /// The optional protocol features that a node supports, besides those in `flags`.
    public let capabilities: Capabilities
    /// The memory that a node has for KV caches. Nil for older nodes.
    public let cacheByteCount: Int?
    /// The node ID, derived from the node's public signing key and its proof-of-work nonce.
    public let id: NodeID
    /// The whole node record in wire format, including the signature.
    public let encoded: [UInt8]

    public static func == (left: NodeRecord, right: NodeRecord) -> Bool {
        left.encoded == right.encoded
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(encoded) }

    public var isTransient: Bool { flags.contains(.transient) }
    /// Whether the node is behind NAT or a firewall, so that unsolicited packets to its listed
    /// addresses do not reach it.
    public var isHidden: Bool { reach?.isHidden ?? false }
    /// Whether the node's owner pays for traffic by the byte.
    public var isMetered: Bool { flags.contains(.metered) }
    public var isPatient: Bool { flags.contains(.patient) }
    public var isLinkAware: Bool { flags.contains(.linkAware) }

    /// Whether the peer that a node record describes computes the same bits as this node for
    /// requests of the given precision.
    public func computes(_ precision: Precision) -> Bool {
        scheme == ArithmeticScheme.exact1.rawValue
            && (precision.activations == .f32 || isLinkAware)
            && (precision.cache == .f16 || capabilities.contains(.quantizedCache))
    }

    /// Creates and signs the record in which a node announces its keys and addresses to peers.
    ///
    /// A record that would be too large omits `software`. With capabilities it omits the last of
    /// `addresses` instead, because older nodes would read them as the missing version.
    public init(
        keys: NodeKeys, sequence: UInt64, addresses: [PeerAddress], flags: RecordFlags = [],
        region: String = "", reach: Reach? = nil, uplink: UplinkClaim? = nil,
        software: SoftwareVersion? = nil, capabilities: Capabilities = [],
        cacheByteCount: Int? = nil
    ) {
        precondition(cacheByteCount == nil || !capabilities.isEmpty)
        precondition(uplink == nil && software == nil && capabilities.isEmpty || reach != nil)
        precondition(addresses.count <= Limits.recordAddressCount && region.utf8.count <= 8)
        self.flags = flags
        self.scheme = ArithmeticScheme.exact1.rawValue
        self.sequence = sequence
        self.signingKey = keys.signingKey
        self.agreementKey = keys.agreementKey
        self.puzzleNonce = keys.puzzleNonce
        self.region = region
        self.reach = reach
        self.uplink = uplink
        self.capabilities = capabilities
        self.id = keys.id
        var writer = ByteWriter(reserving: Limits.recordByteCount)
        writer.write(Self.version)
        writer.write(flags.rawValue)
        writer.write(scheme)
        writer.write(sequence)
        writer.write(signingKey)
        writer.write(agreementKey)
        writer.write(puzzleNonce)
        writer.writeString(region)
        let needed = reach?.encoded ?? []
        var fields = needed + (uplink?.encoded ?? UplinkClaim.unmeasured)
        fields += (software ?? Self.unknownSoftware).encoded
        if !capabilities.isEmpty { fields += capabilities.encoded }
        let cacheKibibytes = cacheByteCount.map { min($0 >> 10, Self.cacheField.limit) }
        self.cacheByteCount = cacheKibibytes.map { $0 << 10 }
        if let cacheKibibytes {
            var value = ByteWriter()
            value.writeVarint(cacheKibibytes)
            fields += [Self.cacheField.tag, UInt8(value.bytes.count)] + value.bytes
        }
        // The address count and the extension's length take one byte each, and the signature 64.
        let addressRoom = Limits.recordByteCount - writer.bytes.count - 2 - fields.count - 64
        let addressCount = addressRoom / Self.addressByteCount
        let hasAllFields =
            !capabilities.isEmpty || (software != nil && addresses.count <= addressCount)
        self.addresses = hasAllFields ? Array(addresses.prefix(addressCount)) : addresses
        self.software = hasAllFields && software != Self.unknownSoftware ? software : nil
        writer.writeVarint(self.addresses.count)
        for address in self.addresses { writer.write(address) }
        writer.writeBlob(hasAllFields ? fields : needed + (uplink?.encoded ?? []))
        writer.write(keys.sign(writer.bytes).bytes)
        encoded = writer.bytes
    }

    /// Decodes a node record without verifying its signature. Use `isAuthentic` for that.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        guard bytes.count <= Limits.recordByteCount else { throw .overLimit }
        var reader = ByteReader(bytes)
        guard try reader.readUInt8() == Self.version else { throw .invalid }
        flags = RecordFlags(rawValue: try reader.readUInt8())
        scheme = try reader.readUInt8()
        sequence = try reader.readUInt64()
        signingKey = try reader.read32(PublicKey.self)
        agreementKey = try reader.read32(PublicKey.self)
        puzzleNonce = try reader.readUInt64()
        region = try reader.readString(limit: 8)
        guard region.isPlain else { throw .invalid }
        let addressCount = try reader.readCount(limit: Limits.recordAddressCount)
        var addresses: [PeerAddress] = []
        for _ in 0..<addressCount { addresses.append(try reader.readAddress()) }
        self.addresses = addresses
        var extended = ByteReader(try reader.readBlob(limit: Limits.recordByteCount))
        reach = Reach(from: &extended)
        uplink = reach == nil ? nil : UplinkClaim(from: &extended)
        let softwareField = reach == nil ? nil : SoftwareVersion(from: &extended)
        software = softwareField == Self.unknownSoftware ? nil : softwareField
        let tagged = softwareField == nil ? [:] : extended.readTaggedFields()
        capabilities = Capabilities(field: tagged[Capabilities.tag] ?? [])
        var cache = tagged[Self.cacheField.tag].map { ByteReader($0) }
        cacheByteCount = (try? cache?.readCount(limit: Self.cacheField.limit)).map { $0 << 10 }
        guard reader.remaining == 64 else { throw reader.remaining < 64 ? .truncated : .trailing }
        id = Puzzle.nodeID(of: signingKey, nonce: puzzleNonce)
        encoded = bytes
    }

    /// Whether a node record's signature is valid and its node ID has the required proof of work.
    public func isAuthentic(suite: CryptoSuite, puzzleBitCount: Int) -> Bool {
        let signature = Signature(Array(encoded.suffix(64)))
        return Puzzle.isSolved(signingKey, nonce: puzzleNonce, bitCount: puzzleBitCount)
            && suite.verify(signature, of: Array(encoded.dropLast(64)), by: signingKey)
    }
}

extension ByteReader {
    /// Reads the first value of each tag, up to the end or to a malformed field.
    fileprivate mutating func readTaggedFields() -> [UInt8: [UInt8]] {
        var fields: [UInt8: [UInt8]] = [:]
        while remaining > 0, let tag = try? readUInt8(),
            let value = try? readBlob(limit: Limits.recordByteCount)
        {
            fields[tag] = fields[tag] ?? value
        }
        return fields
    }

    /// Reads a length-prefixed node record without verifying its signature.
    public mutating func readRecord() throws(WireError) -> NodeRecord {
        try NodeRecord(decoding: try readBlob(limit: Limits.recordByteCount))
    }
}

extension ByteWriter {
    public mutating func write(_ record: NodeRecord) { writeBlob(record.encoded) }
}
