public import Identity
import Primitives
public import Trust

/// A gateway's signed word that it has verified a proof against a node. It travels in exports, so
/// that no month is closed without it. The proof itself holds a prompt, and stays behind.
public struct ConvictionReport: Sendable {
    private static let purpose = Array("bored conviction".utf8)

    /// Its accuser is the gateway.
    public private(set) var conviction: Conviction
    let encoded: [UInt8]
    private let gatewayKey: PublicKey

    public init(_ conviction: Conviction, fleet: Fleet, gateway keys: NodeKeys) {
        (self.conviction, gatewayKey) = (conviction, keys.signingKey)
        var writer = ByteWriter()
        writer.write(keys.signingKey)
        writer.write(keys.puzzleNonce)
        conviction.writeReport(into: &writer)
        encoded = writer.bytes + keys.sign(Self.purpose + fleet.key.bytes + writer.bytes).bytes
        self.conviction.accuser = keys.id
    }

    /// Decodes a report without verifying its signature.
    init(decoding bytes: [UInt8], at seconds: UInt64) throws(WireError) {
        var reader = ByteReader(bytes)
        gatewayKey = try reader.read32(PublicKey.self)
        let gateway = Puzzle.nodeID(of: gatewayKey, nonce: try reader.readUInt64())
        conviction = try Conviction(reportedIn: &reader, at: seconds)
        guard reader.remaining == 64 else { throw .invalid }
        (conviction.accuser, encoded) = (gateway, bytes)
    }

    func isSigned(in fleet: Fleet) -> Bool {
        CryptoSuite.sodium.verify(
            Signature(encoded.suffix(64)),
            of: Self.purpose + fleet.key.bytes + encoded.dropLast(64), by: gatewayKey)
    }
}
