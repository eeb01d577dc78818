import Primitives
import Testing

/// Tests the detection and decoding of UTF-16 against the standard library's encoder.
@Suite struct TextEncodingTests {
    private func bytes(_ units: some Sequence<UInt16>, isHighFirst: Bool) -> [UInt8] {
        units.flatMap { unit -> [UInt8] in
            let (high, low) = (UInt8(unit >> 8), UInt8(unit & 255))
            return isHighFirst ? [high, low] : [low, high]
        }
    }

    @Test(arguments: [true, false], ["\u{FEFF}", ""])
    func `UTF-16 is read however it is cut into chunks`(isHighFirst: Bool, mark: String) {
        let text = "A mesh is a group of computers: é 日本 😀😀."
        let file = bytes((mark + text).utf16, isHighFirst: isHighFirst)
        for size in 2...9 {
            var (reader, result) = (TextReader(), [UInt8]())
            for start in stride(from: 0, to: file.count, by: size) {
                result += reader.read(Array(file[start...].prefix(size)))
            }
            result += reader.finish()
            #expect(result == Array(text.utf8) && reader.isUTF16)
        }
    }

    @Test func `invalid UTF-16 stays invalid, except in a reader`() {
        let file = bytes([0xFEFF, 0x61, 0xD83D, 0x62], isHighFirst: true) + [0x0A]
        let encoding = TextEncoding.utf16(isHighFirst: true)
        #expect(encoding.convertToUTF8(file[2...]) == [0x61, 0xFF, 0x62, 0xFF])
        var reader = TextReader()
        let text = reader.read(file) + reader.finish()
        #expect(text == Array("a\u{FFFD}b".utf8))
    }

    @Test func `the size of the sample decides about text that is valid in both encodings`() {
        let file = bytes(#"{"text":"中"}"#.utf16, isHighFirst: false)
        let short = TextEncoding.detect(in: file, sampleByteCount: 4)
        #expect(short.encoding == .utf16(isHighFirst: false) && short.markByteCount == 0)
        #expect(TextEncoding.detect(in: file, sampleByteCount: 32).encoding == .utf8)
    }
}
