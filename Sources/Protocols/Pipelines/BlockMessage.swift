public import Primitives
internal import Wire

/// The messages with which a household's computers pass on the encrypted files of their disk
/// caches. See "Cache blocks" in Protocol.md. Replies repeat the number of their question.
public enum BlockMessage: Hashable, Sendable {
    case askBlocks(UInt32, names: [Digest])
    case blocksHeld(UInt32, [Bool])
    case askBlock(UInt32, name: Digest, offset: Int)
    /// A part that is shorter than `Limits.blockPartByteCount` ends the file.
    case blockPart(UInt32, name: Digest, bytes: [UInt8])
    /// The reply is an empty `blocksHeld`.
    case eraseBlocks(UInt32)

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        let (kind, number) = (
            MessageKind(rawValue: try reader.readUInt8()), try reader.readUInt32()
        )
        switch kind {
        case .askBlocks:
            var names: [Digest] = []
            for _ in 0..<(try reader.readCount(limit: Limits.blockNameCount)) {
                names.append(try reader.read32(Digest.self))
            }
            self = .askBlocks(number, names: names)
        case .blocksHeld:
            let count = try reader.readCount(limit: Limits.blockNameCount)
            self = .blocksHeld(number, try reader.readBits(count))
        case .askBlock:
            self = .askBlock(
                number, name: try reader.read32(Digest.self),
                offset: try reader.readCount(limit: Limits.blockFileByteCount))
        case .blockPart:
            self = .blockPart(
                number, name: try reader.read32(Digest.self),
                bytes: try reader.readBlob(limit: Limits.blockPartByteCount))
        case .eraseBlocks: self = .eraseBlocks(number)
        default: throw .invalid
        }
        try reader.finish()
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        func begin(_ kind: MessageKind, _ number: UInt32) {
            writer.write(kind.rawValue)
            writer.write(number)
        }
        switch self {
        case .askBlocks(let number, let names):
            begin(.askBlocks, number)
            writer.writeVarint(names.count)
            for name in names { writer.write(name) }
        case .blocksHeld(let number, let bits):
            begin(.blocksHeld, number)
            writer.writeVarint(bits.count)
            writer.writeBits(bits)
        case .askBlock(let number, let name, let offset):
            begin(.askBlock, number)
            writer.write(name)
            writer.writeVarint(offset)
        case .blockPart(let number, let name, let bytes):
            begin(.blockPart, number)
            writer.write(name)
            writer.writeBlob(bytes)
        case .eraseBlocks(let number): begin(.eraseBlocks, number)
        }
        return writer.bytes
    }
}

extension Limits {
    /// The positions in a block of the disk cache. A block has a file for each layer.
    public static let blockPositionCount = 128
    /// The most file names in a question, and the sizes of a file and of a part of one.
    public static let blockNameCount = 65_536
    public static let blockFileByteCount = 64 << 20
    public static let blockPartByteCount = 1 << 20
    /// The longest that a stage fetches blocks for a request, and then reads them.
    public static let blockRestoreTime = Interval.minutes(2)
}
