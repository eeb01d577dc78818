public import Identity
public import Primitives

/// A test node's keys and node record, derived deterministically from a seed.
public struct SeededIdentity {
    public let keys: NodeKeys
    public let record: NodeRecord
    /// The record's only address.
    public let address: PeerAddress

    /// The default suite, `.simulated`, is fast but insecure, and suitable only for tests.
    public init(
        _ seed: UInt64, at address: PeerAddress, sequence: UInt64 = 1, flags: RecordFlags = [],
        suite: CryptoSuite = .simulated
    ) {
        keys = .seeded(seed, suite: suite)
        record = NodeRecord(keys: keys, sequence: sequence, addresses: [address], flags: flags)
        self.address = address
    }

    public var id: NodeID { keys.id }
}

extension PeerAddress {
    /// Returns the address 10.0.x.y of test node `number`.
    public static func numbered(_ number: Int) -> PeerAddress {
        PeerAddress(10, 0, UInt8(number >> 8 & 255), UInt8(number & 255), port: 4_000)
    }
}
