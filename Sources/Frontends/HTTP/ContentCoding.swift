import CDecompress
import Primitives

/// A compression format for HTTP request bodies, by its name in the `Content-Encoding` header (RFC
/// 9110 section 8.4.1).
public enum ContentCoding: String, CaseIterable, Sendable {
    case gzip, deflate, zstd

    /// The compression formats that the HTTP server can decompress with the installed libraries.
    public static var accepted: [ContentCoding] { allCases.filter(\.isAvailable) }

    private var isAvailable: Bool { self == .zstd ? bored_has_zstd() : bored_has_zlib() }

    /// The compression format that an HTTP request's headers declare for its body, or nil if the
    /// body is not compressed. Throws for any other format, and for more than one.
    public static func of(_ headers: HTTPHeaders) throws(ContentCodingError) -> ContentCoding? {
        let names = headers.all("Content-Encoding").flatMap { $0.split(separator: ",") }
            .map { $0.trimmingSpaces.lowercased() }.filter { !$0.isEmpty && $0 != "identity" }
        guard let name = names.first else { return nil }
        guard names.count == 1, let coding = Self(rawValue: name == "x-gzip" ? "gzip" : name),
            coding.isAvailable
        else { throw .unsupported(names.joined(separator: ", ")) }
        return coding
    }

    /// Decompresses an HTTP request body. Throws as soon as the result exceeds `byteCountMaximum`.
    public func decompress(
        _ body: [UInt8], byteCountMaximum: Int
    ) throws(ContentCodingError) -> [UInt8] {
        let (count, capacity) = (UInt32(clamping: body.count), UInt32(clamping: byteCountMaximum))
        var result: Int64 = 0
        // The sizes passed are at most those of the two arrays. Pages that the library does not
        // write take no memory.
        let plain = unsafe [UInt8](unsafeUninitializedCapacity: byteCountMaximum) { bytes, size in
            switch self {
            case .gzip: result = unsafe bored_gunzip(body, count, bytes.baseAddress, capacity)
            case .deflate: result = unsafe bored_inflate(body, count, bytes.baseAddress, capacity)
            case .zstd: result = unsafe bored_unzstd(body, count, bytes.baseAddress, capacity)
            }
            size = max(0, Int(result))
        }
        switch Int(result) {
        case 0...: return plain
        case bored_decompress_too_large: throw .tooLarge(byteCountMaximum: byteCountMaximum)
        case bored_decompress_invalid: throw .invalid(self)
        default: throw .unsupported(rawValue)
        }
    }
}

/// The reason why an HTTP request body can't be decompressed.
public enum ContentCodingError: Error, Hashable, Sendable {
    /// The HTTP server can't decompress a body with this `Content-Encoding`.
    case unsupported(String)
    /// An HTTP request body is damaged, or is not in the compression format that it declares.
    case invalid(ContentCoding)
    /// An HTTP request body exceeds the size limit once it is decompressed.
    case tooLarge(byteCountMaximum: Int)
}
