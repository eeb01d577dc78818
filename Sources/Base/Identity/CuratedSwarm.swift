public import Primitives

/// A swarm that anyone may join, whose nodes serve the catalog that a curator signs (Protocol.md,
/// "Curated swarms").
public struct CuratedSwarm: Hashable, Sendable {
    private static let prefix = "curated:"

    public let curator: PublicKey

    public init(curator: PublicKey) { self.curator = curator }

    /// Returns nil for the name of any other swarm.
    public init?(name: String) {
        guard name.hasPrefix(Self.prefix),
            let bytes = Bytes32(hexadecimal: name.dropFirst(Self.prefix.count))
        else { return nil }
        curator = PublicKey(bytes)
    }

    public var name: String { Self.prefix + curator.description }

    /// The catalog is signed, spread and stored like the policy of a fleet with the curator's key.
    public var signer: Fleet { Fleet(key: curator) }
}
