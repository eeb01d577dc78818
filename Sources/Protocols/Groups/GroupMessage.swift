public import Primitives
public import Wire

/// The pieces of a model whose matmuls a leader shares: a stage's layers, or a client's output
/// head.
public struct GroupWeights: Hashable, Sendable {
    public var model: Digest
    /// Indices in the model's manifest.
    public var pieces: Range<Int>

    public init(model: Digest, pieces: Range<Int>) { (self.model, self.pieces) = (model, pieces) }
}

/// What a leader and a helper need to exchange datagrams with each other.
public struct GroupLink: Hashable, Sendable {
    /// The helper's number for the link, which is never 0.
    public var number: UInt32
    public var key: Bytes32
    /// The other side's exchange socket. Its port is 0 while that is unknown.
    public var address: PeerAddress
    /// The largest share that the helper has memory for, in parts of `Share.whole`.
    public var shareLimit: Int

    public init(number: UInt32, key: Bytes32, address: PeerAddress, shareLimit: Int) {
        (self.number, self.key, self.address, self.shareLimit) = (number, key, address, shareLimit)
    }
}

/// A message that forms a tensor-parallel group. See "Tensor parallelism" in Protocol.md.
public enum GroupMessage: Hashable, Sendable {
    /// Asks for a link, or renews the one with this number unless that is 0.
    case ask(GroupWeights, link: UInt32, port: UInt16)
    case grant(GroupWeights, link: UInt32, key: Bytes32, port: UInt16, shareLimit: Int)
    /// Declines to help, or ends a link.
    case decline(HelperState)

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        func begin(_ kind: MessageKind, _ weights: GroupWeights, _ link: UInt32, _ port: UInt16) {
            writer.write(kind.rawValue)
            writer.write(weights.model)
            writer.writeVarint(weights.pieces.lowerBound)
            writer.writeVarint(weights.pieces.upperBound)
            writer.write(link)
            writer.write(port)
        }
        switch self {
        case .ask(let weights, let link, let port): begin(.askHelp, weights, link, port)
        case .grant(let weights, let link, let key, let port, let shareLimit):
            begin(.helpGranted, weights, link, port)
            writer.write(key.bytes)
            writer.writeVarint(shareLimit)
        case .decline(let state): writer.write([MessageKind.helpDeclined.rawValue, state.rawValue])
        }
        return writer.bytes
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        switch MessageKind(rawValue: try reader.readUInt8()) {
        case .askHelp:
            let weights = try GroupWeights(from: &reader)
            self = .ask(weights, link: try reader.readUInt32(), port: try reader.readUInt16())
        case .helpGranted:
            let weights = try GroupWeights(from: &reader)
            let (link, port) = (try reader.readUInt32(), try reader.readUInt16())
            guard link != 0, port != 0 else { throw .invalid }
            self = .grant(
                weights, link: link, key: Bytes32(try reader.readBytes(32)), port: port,
                shareLimit: try reader.readCount(limit: Share.whole))
        case .helpDeclined:
            let reasons: [HelperState] = [.busy, .fetching, .lacksWeights, .lacksMemory]
            let value = try reader.readUInt8()
            self = .decline(reasons.first { $0.rawValue == value } ?? .refuses)
        default: throw .invalid
        }
        try reader.finish()
    }
}

extension GroupWeights {
    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        let model = try reader.read32(Digest.self)
        let lower = try reader.readCount(limit: Limits.layerCount)
        let upper = try reader.readCount(limit: Limits.layerCount + 1)
        guard lower < upper else { throw .invalid }
        self.init(model: model, pieces: lower..<upper)
    }
}
