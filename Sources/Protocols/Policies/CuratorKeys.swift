public import Identity
public import Primitives

/// The keys that have replaced a curator's first one, each endorsed by the one before it. The first
/// key still names the swarm and signs the policy, so codes and older nodes keep working.
public struct CuratorKeys: Hashable, Sendable {
    private struct Link: Hashable, Sendable {
        var key: PublicKey
        var endorsement: Signature
    }

    public static let countLimit = 16
    private static let purpose = Array("bored curator".utf8)

    private var links: [Link] = []

    init() {}

    init(from reader: inout ByteReader) throws(WireError) {
        for _ in 0..<(try reader.readCount(limit: Self.countLimit)) {
            links.append(
                Link(
                    key: try reader.read32(PublicKey.self),
                    endorsement: Signature(try reader.readBytes(64))))
        }
    }

    func write(into writer: inout ByteWriter) {
        writer.writeVarint(links.count)
        for link in links { writer.write(link.key.bytes + link.endorsement.bytes) }
    }

    public var count: Int { links.count }
    /// The key that has to countersign a catalog, or nil if the first was never replaced.
    public var current: PublicKey? { links.last?.key }

    public mutating func replace(_ old: NodeKeys, with new: PublicKey) {
        links.append(Link(key: new, endorsement: old.sign(Self.purpose + new.bytes)))
    }

    /// Whether these are the `known` keys, followed only by endorsed ones.
    func extend(_ known: CuratorKeys, of swarm: CuratedSwarm, suite: CryptoSuite) -> Bool {
        links.starts(with: known.links)
            && zip([swarm.curator] + links.map(\.key), links).dropFirst(known.count).allSatisfy {
                suite.verify($1.endorsement, of: Self.purpose + $1.key.bytes, by: $0)
            }
    }
}
