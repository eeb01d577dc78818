import HTTP
import Primitives
import Testing

/// Tests the decompression of HTTP request bodies, with samples from Python and the `zstd` program.
@Suite struct ContentCodingTests {
    private static let plain = Array(
        (#"{"model":"boredling","max_tokens":4,"messages":[{"role":"user","#
            + #""content":"Hi Hi Hi Hi Hi Hi Hi Hi"}]}"#).utf8)
    private static let deflated =
        "ab56cacd4f49cd51b2524aca2f4a4dc9c9cc4b57d251ca4dac882fc9cf4ecd2b56b2320172538b8b13d3"
        + "53819ce86aa5a2fc9c54a0f2d2e2d422a0cae4fcbc92d4bc12a08047a60236a4541b5b0b00"
    private static let gzip = "1f8b0800000000000203" + deflated + "acf4c22465000000"
    private static let zstd =
        "28b52ffd04587502001245111880a9e99816d13377fb59cb52cc80240e6f9702352168ee08c920b93802"
        + "dbebba0e0d975513b15d846a4460670d93d97401d8793de022244cba6cdc814e1516b6510fa69101008d"
        + "b48b0259836c7c"
    private static let samples: [(ContentCoding, String)] = [
        (.gzip, gzip), (.deflate, "789c" + deflated + "c40f20cf"), (.deflate, deflated),
        (.zstd, zstd),
    ]

    @Test(arguments: samples)
    func `a body is decompressed up to the limit`(coding: ContentCoding, sample: String) throws {
        let (body, count) = (try #require(bytes(hexadecimal: sample)), Self.plain.count)
        #expect(try coding.decompress(body, byteCountMaximum: count) == Self.plain)
        #expect(throws: ContentCodingError.tooLarge(byteCountMaximum: count - 1)) {
            try coding.decompress(body, byteCountMaximum: count - 1)
        }
    }

    @Test(arguments: [(ContentCoding.gzip, gzip), (.zstd, zstd)])
    func `several members make one body`(coding: ContentCoding, sample: String) throws {
        let body = try #require(bytes(hexadecimal: sample + sample))
        #expect(try coding.decompress(body, byteCountMaximum: 999) == Self.plain + Self.plain)
        #expect(throws: ContentCodingError.tooLarge(byteCountMaximum: Self.plain.count)) {
            try coding.decompress(body, byteCountMaximum: Self.plain.count)
        }
    }

    @Test(arguments: samples)
    func `a cut, padded or uncompressed body is invalid`(coding: ContentCoding, sample: String)
        throws
    {
        let body = try #require(bytes(hexadecimal: sample))
        let cuts = (1..<body.count).map { Array(body.prefix($0)) }
        for wrong in cuts + [body + [1, 2, 3], Self.plain] {
            #expect(throws: ContentCodingError.invalid(coding)) {
                try coding.decompress(wrong, byteCountMaximum: 999)
            }
        }
    }

    @Test func `the header names at most one known coding`() throws {
        func coding(_ values: String...) throws -> ContentCoding? {
            try ContentCoding.of(HTTPHeaders(values.map { ("content-encoding", $0) }))
        }
        #expect(try coding() == nil && coding("") == nil && coding("identity") == nil)
        #expect(try coding("GZip") == .gzip && coding("x-gzip") == .gzip)
        #expect(try coding("identity, zstd") == .zstd && coding("deflate") == .deflate)
        #expect(throws: ContentCodingError.unsupported("br")) { try coding("br") }
        #expect(throws: ContentCodingError.unsupported("gzip, zstd")) { try coding("gzip", "zstd") }
    }
}
