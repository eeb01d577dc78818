public import Identity
public import Platform
import Primitives

/// The file `certificate`, with a fleet certificate that was renewed over the mesh, and the file
/// `fleet/delegations`, with the administrators and enrollment tokens that the fleet key appointed.
extension DataDirectory {
    /// The renewed fleet certificate in a data directory, which the caller must verify.
    public static func renewedCertificate(in folder: String) -> Certificate? {
        try? Certificate(decoding: FileBytes.read(folder + "/certificate"))
    }

    public func keep(_ certificate: Certificate) throws(DataError) {
        do { try Files.write(certificate.encoded, to: file("certificate")) } catch {
            throw DataError(error)
        }
    }

    /// The delegations that the fleet key in a data directory has signed.
    public func delegations() throws(DataError) -> [Delegation] {
        let (path, size) = (file("fleet/delegations"), Delegation.byteCount)
        guard Files.byteCount(path) != nil else { return [] }
        let bytes = try FileBytes.read(path, limit: Limits.fleetFileByteCount)
        do {
            return try stride(from: 0, to: bytes.count, by: size).map {
                try Delegation(decoding: Array(bytes[$0...].prefix(size)))
            }
        } catch { throw DataError("\(path) is damaged. Restore your backup.") }
    }

    public func add(_ delegation: Delegation, holding lock: borrowing DataLock) throws(DataError) {
        let bytes = (try delegations() + [delegation]).flatMap(\.encoded)
        do { try Files.write(bytes, to: file("fleet/delegations")) } catch {
            throw DataError(error)
        }
    }
}
