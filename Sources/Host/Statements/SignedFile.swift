import Identity
import Platform
import Primitives

/// A kind of file that is signed in a fleet's name: a magic string, a version, the fleet's key, a
/// body and the signature.
struct SignedFile {
    let magic: String
    let versions: ClosedRange<UInt8>
    /// What errors call such a file.
    let name: String

    func signed(_ body: [UInt8], version: UInt8, by signer: any FleetSigner, of fleet: Fleet)
        -> [UInt8]
    {
        let bytes = Array(magic.utf8) + [version] + fleet.key.bytes + body
        return bytes + signer.signForFleet(bytes).encoded
    }

    /// Decodes a file's body, given its version. Throws unless it was signed for this fleet.
    func read<Value>(
        _ path: String, of fleet: Fleet,
        _ decode: (inout ByteReader, UInt8) throws(WireError) -> Value
    )
        throws(DataError) -> Value
    {
        let bytes = try FileBytes.read(path, limit: Limits.statementByteCount)
        guard bytes.starts(with: magic.utf8) else {
            throw DataError("\(path) is not a \(name). Use the file from the fleet's operator.")
        }
        let damaged = DataError("\(path) is damaged or was altered. Ask the operator for it again.")
        var header = ByteReader(bytes.dropFirst(magic.utf8.count))
        guard let version = try? header.readUInt8(), let key = try? header.read32(PublicKey.self),
            let signed = Self.signedPart(of: bytes, by: Fleet(key: key))
        else { throw damaged }
        guard key == fleet.key else {
            throw DataError(
                "\(path) is from fleet \(key.short), but this computer is in \(fleet.key.short).")
        }
        guard versions.contains(version) else {
            throw DataError("\(path) was written by a newer version. Upgrade bored.")
        }
        var reader = ByteReader(signed.dropFirst(magic.utf8.count + header.index))
        do { return try decode(&reader, version) } catch { throw damaged }
    }

    /// The bytes of a file before its signature, or nil if that signature is invalid.
    private static func signedPart(of bytes: [UInt8], by fleet: Fleet) -> [UInt8]? {
        [64, 64 + Delegation.byteCount].lazy.compactMap { count in
            var reader = ByteReader(bytes.suffix(count))
            let (body, signature) = (
                Array(bytes.dropLast(count)), try? FleetSignature(from: &reader)
            )
            return signature?.isValid(for: body, in: fleet) == true ? body : nil
        }.first
    }
}
