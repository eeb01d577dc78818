import Database
import Identity
import Platform
import Primitives

/// The file `api-keys.seal`, with the digest of each customer's key and limits as they were last
/// changed. SQLite notices neither a flipped bit nor an older copy of its file, and a missing file
/// would look like a server that never had customers.
struct KeySeal {
    private let path: String

    init(in directory: String) { path = Self.path(in: directory) }

    static func path(in directory: String) -> String { directory + "/api-keys.seal" }

    static func digest(of row: [SQLValue]) -> Digest {
        var writer = ByteWriter()
        for value in row {
            switch value {
            case .null: writer.writeBlob([0])
            case .integer(let number): writer.writeBlob([1] + "\(number)".utf8)
            case .text(let text): writer.writeBlob([2] + text.utf8)
            case .blob(let bytes): writer.writeBlob([3] + bytes)
            }
        }
        return Digest.of(writer.bytes, for: .apiKey)
    }

    /// Nil if there is no seal. A damaged line confirms no customer.
    func read() throws(DataError) -> [Digest]? {
        do {
            return try Files.read(path, limit: Limits.customerCount * 65)?.split(separator: 10).map
            {
                Digest(
                    Bytes32(hexadecimal: String(decoding: $0, as: UTF8.self))
                        ?? Bytes32([UInt8](repeating: 0, count: 32)))
            }
        } catch { throw DataError(error) }
    }

    /// Nil removes the seal. The caller holds the database's exclusive lock.
    func write(_ digests: [Digest]?) throws(DataError) {
        do throws(SystemError) {
            guard let digests else { return try Files.remove(path) }
            let lines = digests.map { Bytes32($0.bytes).hexadecimal + "\n" }
            try Files.write(Array(lines.joined().utf8), to: path, mode: 0o600)
        } catch { throw DataError(error) }
    }
}
