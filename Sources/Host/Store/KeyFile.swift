import Identity
import Platform
import Primitives

/// The format of the file that holds a node's secret keys.
///
///     0   8  "boredkey"
///     8   1  version, 1
///     9  32  Ed25519 seed
///     41 32  X25519 secret
///     73  8  proof-of-work nonce
///     81 32  checksum: BLAKE2b-256 of the preceding 81 bytes
enum KeyFile {
    private static let magic = Array("boredkey".utf8)
    private static let version: UInt8 = 1
    static let byteCount = 113

    static func encode(_ keys: NodeKeys) -> [UInt8] {
        var writer = ByteWriter(reserving: byteCount)
        writer.write(magic)
        writer.write(version)
        writer.write(keys.signingSeed.bytes)
        writer.write(keys.agreementSecret.bytes)
        writer.write(keys.puzzleNonce)
        writer.write(Digest.of(writer.bytes, for: .token))
        return writer.bytes
    }

    /// Decodes a node's secret keys from its key file, or throws an error that says what is wrong
    /// with the file.
    static func decode(_ bytes: [UInt8]) throws(DataError) -> NodeKeys {
        guard bytes.starts(with: magic), bytes.count > magic.count else {
            throw DataError("it is not a key file")
        }
        guard bytes[magic.count] == version else {
            throw DataError("it has version \(bytes[magic.count]), expected \(version)")
        }
        guard bytes.count == byteCount,
            Digest.of(Array(bytes.dropLast(32)), for: .token).bytes == Array(bytes.suffix(32))
        else { throw DataError("it is damaged") }
        var reader = ByteReader(bytes[9..<81])
        guard let seed = try? reader.readBytes(32), let secret = try? reader.readBytes(32),
            let nonce = try? reader.readUInt64()
        else { throw DataError("it is damaged") }
        return NodeKeys(
            signingSeed: Bytes32(seed), agreementSecret: Bytes32(secret), puzzleNonce: nonce)
    }
}
