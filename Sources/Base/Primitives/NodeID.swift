/// A type that wraps exactly 32 bytes, such as an ID, a digest or a public key.
public protocol Bytes32Value: Hashable, Comparable, Sendable, CustomStringConvertible {
    var raw: Bytes32 { get }
    init(_ raw: Bytes32)
}

extension Bytes32Value {
    @inline(always)
    public static func < (left: Self, right: Self) -> Bool { left.raw < right.raw }

    public var bytes: [UInt8] { raw.bytes }

    /// The first eight hexadecimal digits of an ID, digest or key, for display only.
    public var short: String { String(raw.hexadecimal.prefix(8)) }

    public var description: String { raw.hexadecimal }
}

/// A node's position in the key space: a BLAKE2b-256 digest of its key and proof of work. See the
/// section on identity in Protocol.md, and S/Kademlia section 4.1.
public struct NodeID: Bytes32Value {
    public var raw: Bytes32

    @inline(always)
    public init(_ raw: Bytes32) { self.raw = raw }

    /// Kademlia's XOR metric (Maymounkov and Mazieres 2002, section 2.1).
    @inline(always)
    public func distance(to other: NodeID) -> Bytes32 { raw ^ other.raw }

    /// The bit length of the XOR distance between two node IDs: 256 for the far half of the key
    /// space, 1 for the nearest neighbor and 0 for the ID itself.
    @inline(always)
    public func logDistance(to other: NodeID) -> Int {
        256 - distance(to: other).leadingZeroBitCount
    }
}

/// A BLAKE2b-256 digest, which identifies a model, piece or chunk.
public struct Digest: Bytes32Value {
    public var raw: Bytes32

    @inline(always)
    public init(_ raw: Bytes32) { self.raw = raw }
}

/// A public key, Ed25519 or X25519.
public struct PublicKey: Bytes32Value {
    public var raw: Bytes32

    @inline(always)
    public init(_ raw: Bytes32) { self.raw = raw }
}
