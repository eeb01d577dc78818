import Foundation
import ImageDecoding
import Images
import Primitives
import Testing

@Suite struct ImageDecodingTests {
    let vectors: ImageVectors

    init() throws { vectors = try ImageVectors.load() }

    private func failure(_ bytes: some Sequence<UInt8>) -> ImageError? {
        do {
            _ = try ImageDecoder.decode(ImageFile(Array(bytes)))
            return nil
        } catch { return error }
    }

    @Test func `every kind of image file has Pillow's pixels`() throws {
        for vector in vectors.decoded {
            #expect(throws: Never.self, "\(vector.name)") {
                let file = try ImageFile(Array(vector.file))
                #expect(vector.name.hasPrefix("\(file.format),"))
                #expect(file.size == ImageSize(vector.size), "\(vector.name)")
                #expect(try ImageDecoder.decode(file).hash == vector.hash, "\(vector.name)")
            }
        }
    }

    @Test func `other formats, bombs and damaged files are refused with the cause`() {
        for vector in vectors.refused {
            let message = failure(vector.file)?.description ?? "decoded"
            #expect(message.contains(vector.error))
        }
    }

    @Test(arguments: [
        "JPEG, progressive", "JPEG, restart markers", "JPEG, a thumbnail in EXIF",
        "PNG, no end chunk",
        "WebP, animated", "GIF, no trailer", "BMP, 8 bits",
    ])
    func `a file that is cut anywhere is reported as truncated`(name: String) throws {
        let bytes = try vectors.file(name)
        let format = try ImageFormat(sniffing: bytes)
        // A JPEG file's last two bytes are its end marker.
        for count in 18..<bytes.count - (format == .jpeg ? 2 : 0) {
            #expect(failure(bytes[..<count]) == .truncated(format), "\(count) bytes")
        }
    }

    @Test(arguments: ["JPEG, 4:4:4", "JPEG, progressive", "JPEG, restart markers"])
    func `padding does not stand in for missing data`(name: String) throws {
        let bytes = try vectors.file(name)
        for count in bytes.count / 2..<bytes.count - 8 {
            for filler: UInt8 in [0, 0x55, 0xFF] {
                let padded = bytes[..<count] + repeatElement(filler, count: 1_000)
                #expect(failure(padded) != nil, "\(count) bytes, then \(filler)")
            }
        }
    }

    @Test func `a 64-megapixel photo is within the limits, and an oversized file is not`() throws {
        var bytes = try vectors.file("PNG, one pixel")
        bytes[16..<24] = [0, 0, 0x24, 0x20, 0, 0, 0x1B, 0x18]
        #expect(try ImageFile(bytes).size == ImageSize(width: 9_248, height: 6_936))
        bytes += [UInt8](repeating: 0, count: Limits.imageFileByteCount)
        #expect(failure(bytes) == .tooManyBytes)
    }

    @Test func `a PNG stream that goes on after the last row is not inflated to its end`() throws {
        let bytes = try vectors.file("PNG, one pixel")
        // One IDAT chunk with a zlib header and four stored blocks of 65,535 bytes.
        let block: [UInt8] = [0, 0xFF, 0xFF, 0, 0] + [UInt8](repeating: 0, count: 65_535)
        var bomb = Array(bytes[..<33]) + [0, 4, 0, 18]
        bomb += Array("IDAT".utf8) + [0x78, 1]
        for _ in 0..<4 { bomb += block }
        bomb += [0, 0, 0, 0] + bytes.suffix(12)
        #expect(failure(bomb) == .corrupt(.png, "it has more data than pixels"))
    }

    @Test func `a mutated file gives an error or the same pixels every time`() throws {
        var random = SeededRandom(seed: 49)
        var decodedCount = 0
        for vector in vectors.decoded where vector.size[1] < 100 {
            for _ in 0..<60 {
                var bytes = Array(vector.file)
                for _ in 0...random.below(3) {
                    let byte = [0, 0xFF, UInt8(random.below(256))][random.below(3)]
                    bytes[random.below(bytes.count)] = byte
                }
                guard let file = try? ImageFile(bytes), file.size.pixelCount < 100_000,
                    let bitmap = try? ImageDecoder.decode(file)
                else { continue }
                decodedCount += 1
                #expect(try ImageDecoder.decode(file) == bitmap, "\(hexadecimal(bytes))")
            }
        }
        #expect(decodedCount > 100)
    }
}
