internal import Primitives

/// The optional protocol features that a node announces in its record, beyond the eight that the
/// flags byte holds. Protocol.md assigns the bits. Those that this version does not know are kept.
public struct Capabilities: OptionSet, Hashable, Sendable {
    public let rawValue: UInt64
    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// The node's stages can keep a request's KV cache in 8 bits.
    public static let quantizedCache = Capabilities(rawValue: 1 << 0)
    /// The node reads experts from disk, so its memory does not tell how many layers it can hold.
    public static let readsExperts = Capabilities(rawValue: 1 << 1)
    /// The node's stages can fail over and migrate while tentative steps are in flight.
    public static let tentativeSteps = Capabilities(rawValue: 1 << 2)
    /// The node knows the messages of tensor parallelism, and as a client pays a stage's helpers.
    public static let tensorParallel = Capabilities(rawValue: 1 << 3)
    /// The client has private layers on nodes that it trusts, so stages show its activations to no
    /// helper.
    public static let privateLayers = Capabilities(rawValue: 1 << 4)
    /// The node takes `holdLayers` from its circle: shares of a layout, and layers for its owner.
    public static let takesLayers = Capabilities(rawValue: 1 << 5)
    /// The node's stages take cache tags, and it knows the messages about cache blocks.
    public static let restoresPrefixes = Capabilities(rawValue: 1 << 6)
    /// The node keeps its fleet's member list, and reads passes with sponsorships.
    public static let keepsMemberList = Capabilities(rawValue: 1 << 7)
    /// The node reads prompts far slower than its speed for one token suggests.
    public static let slowPrompts = Capabilities(rawValue: 1 << 8)
    /// The node's stages read the priority and the load limit in an offer.
    public static let stageTerms = Capabilities(rawValue: 1 << 9)
    /// The node reads inventories that say how to wake their computer.
    public static let wakeOnLAN = Capabilities(rawValue: 1 << 10)
    /// The node's stages take orders to generate tokens by themselves.
    public static let generates = Capabilities(rawValue: 1 << 11)
    /// The node keeps backlogs of generation tasks.
    public static let keepsBacklogs = Capabilities(rawValue: 1 << 12)

    /// The tag of the capability field among the tagged fields that end a record's extension.
    static let tag: UInt8 = 1

    init(field value: [UInt8]) {
        self.init(rawValue: value.prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) })
    }

    /// The capability field with its tag and length, without trailing zero bytes.
    var encoded: [UInt8] {
        let byteCount = 8 - rawValue.leadingZeroBitCount / 8
        var writer = ByteWriter(reserving: 2 + byteCount)
        writer.write(Self.tag)
        writer.writeBlob((0..<byteCount).map { UInt8(truncatingIfNeeded: rawValue >> (8 * $0)) })
        return writer.bytes
    }
}
