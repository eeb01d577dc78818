import Primitives

// MARK: JPEG (ITU-T T.81, annex B)

extension ImageLayout {
    /// Walks the markers of a JPEG file up to the end of its first image. Whatever follows, such as
    /// a phone's depth map or video, is ignored.
    init(jpeg bytes: [UInt8]) throws(ImageError) {
        var layout: ImageLayout?
        var orientation: Int?
        var scanCount = 0
        var offset = 2
        while true {
            guard let marker = Self.nextMarker(in: bytes, &offset) else { throw .truncated(.jpeg) }
            if marker == 0xD9 { break }
            guard let length = bytes.bigEndian(2, at: offset), offset + length <= bytes.count else {
                throw .truncated(.jpeg)
            }
            guard length >= 2 else { throw .corrupt(.jpeg, "a segment is too short") }
            switch marker {
            case 0xC0...0xC2 where layout == nil:
                guard length >= 8, let height = bytes.bigEndian(2, at: offset + 3),
                    let width = bytes.bigEndian(2, at: offset + 5)
                else { throw .corrupt(.jpeg, "its frame header is too short") }
                guard bytes[offset + 2] != 12 else { throw .unsupported("12-bit JPEG") }
                layout = try ImageLayout(.jpeg, width: width, height: height)
            case 0xC3 where layout == nil: throw .unsupported("Lossless JPEG")
            case 0xC9...0xCB where layout == nil: throw .unsupported("Arithmetic-coded JPEG")
            case 0xDE where layout == nil: throw .unsupported("Hierarchical JPEG")
            case 0xF7 where layout == nil: throw .unsupported("JPEG-LS")
            case 0xDA:
                scanCount += 1
                guard scanCount <= Limits.jpegScanCount else { throw .tooManyScans }
            case 0xE1 where orientation == nil && bytes.has("Exif\0\0", at: offset + 2):
                orientation = Self.orientation(exif: bytes[offset + 2..<offset + length])
            default: break
            }
            offset += length
        }
        guard let layout, scanCount > 0 else { throw .corrupt(.jpeg, "it has no image data") }
        self = layout
        self.orientation = orientation ?? 1
    }

    /// Moves `offset` past the next JPEG marker that starts a segment or ends the image, and
    /// returns its code. Skips compressed data, restart markers and fill bytes.
    private static func nextMarker(in bytes: [UInt8], _ offset: inout Int) -> UInt8? {
        let last = bytes.count - 1
        while offset < last {
            offset += 1
            guard bytes[offset - 1] == 0xFF else { continue }
            let code = bytes[offset]
            if code > 1, code < 0xFF, code < 0xD0 || code > 0xD8 {
                offset += 1
                return code
            }
        }
        return nil
    }
}

// MARK: PNG (ISO/IEC 15948)

extension ImageLayout {
    /// Walks the chunks of a PNG file, to read its dimensions and orientation and find its end.
    init(png bytes: [UInt8]) throws(ImageError) {
        guard let width = bytes.bigEndian(4, at: 16), let height = bytes.bigEndian(4, at: 20) else {
            throw .truncated(.png)
        }
        guard !bytes.has("CgBI", at: 12) else { throw .unsupported("Apple CgBI PNG") }
        guard bytes.has("\r\n\u{1A}\n", at: 4), bytes.has("IHDR", at: 12) else {
            throw .corrupt(.png, "its header is invalid")
        }
        try self.init(.png, width: width, height: height)
        var exif: ArraySlice<UInt8>?
        var (offset, hasData) = (8, false)
        while !bytes.has("IEND", at: offset + 4) {
            let isData = bytes.has("IDAT", at: offset + 4)
            guard let length = bytes.bigEndian(4, at: offset), offset + 12 + length <= bytes.count
            else {
                // Browsers show a file that ends after its image data.
                if hasData, !isData { break }
                throw .truncated(.png)
            }
            hasData = hasData || isData
            if exif == nil, bytes.has("eXIf", at: offset + 4) {
                exif = bytes[offset + 8..<offset + 8 + length]
            }
            offset += 12 + length
        }
        orientation = exif.map(Self.orientation) ?? 1
    }
}

// MARK: WebP (RFC 9649)

extension ImageLayout {
    /// Walks the chunks of a WebP file, to read its dimensions, orientation and first frame.
    init(webP bytes: [UInt8]) throws(ImageError) {
        let end = 8 + (bytes.littleEndian(4, at: 4) ?? 0)
        guard end <= bytes.count else { throw .truncated(.webP) }
        func field(_ byteCount: Int, at offset: Int) -> Int {
            bytes.littleEndian(byteCount, at: offset) ?? 0
        }
        if bytes.has("VP8 ", at: 12), bytes.has("\u{9D}\u{1}*", at: 23) {
            try self.init(
                .webP, width: field(2, at: 26) & 0x3FFF, height: field(2, at: 28) & 0x3FFF)
        } else if bytes.has("VP8L", at: 12), bytes.has("/", at: 20) {
            let bits = field(4, at: 21)
            try self.init(.webP, width: bits & 0x3FFF + 1, height: bits >> 14 & 0x3FFF + 1)
        } else if bytes.has("VP8X", at: 12) {
            try self.init(.webP, width: field(3, at: 24) + 1, height: field(3, at: 27) + 1)
        } else {
            throw .corrupt(.webP, "its header is invalid")
        }
        var exif: ArraySlice<UInt8>?
        var offset = 12
        while offset + 8 <= end {
            let (start, length) = (offset + 8, field(4, at: offset + 4))
            guard start + length <= end else { throw .corrupt(.webP, "a chunk is too long") }
            if exif == nil, bytes.has("EXIF", at: offset) { exif = bytes[start..<start + length] }
            if firstFrame == nil, bytes.has("ANMF", at: offset) {
                let (left, top) = (2 * field(3, at: start), 2 * field(3, at: start + 3))
                let size = ImageSize(
                    width: field(3, at: start + 6) + 1, height: field(3, at: start + 9) + 1)
                guard length > 16, left + size.width <= storedSize.width,
                    top + size.height <= storedSize.height
                else { throw .corrupt(.webP, "its first frame is invalid") }
                firstFrame = Frame(
                    byteRange: start + 16..<start + length, left: left, top: top, size: size)
            }
            offset = start + length + length % 2
        }
        orientation = exif.map(Self.orientation) ?? 1
    }
}

// MARK: GIF (GIF89a)

extension ImageLayout {
    /// Walks the blocks of a GIF file up to the end of its first frame.
    init(gif bytes: [UInt8]) throws(ImageError) {
        func field(_ byteCount: Int, at offset: Int) throws(ImageError) -> Int {
            guard let value = bytes.littleEndian(byteCount, at: offset) else {
                throw .truncated(.gif)
            }
            return value
        }
        func paletteSize(flagsAt offset: Int) throws(ImageError) -> Int {
            let flags = try field(1, at: offset)
            return flags & 0x80 == 0 ? 0 : 6 << (flags & 7)
        }
        func end(ofDataAt start: Int) throws(ImageError) -> Int {
            var offset = start
            while case let length = try field(1, at: offset), length > 0 { offset += 1 + length }
            return offset + 1
        }
        var offset = 13 + (try paletteSize(flagsAt: 10))
        while try field(1, at: offset) == 0x21 { offset = try end(ofDataAt: offset + 2) }
        guard bytes[offset] == 0x2C else { throw .corrupt(.gif, "it has no image data") }
        let (left, top) = (try field(2, at: offset + 1), try field(2, at: offset + 3))
        let size = ImageSize(
            width: try field(2, at: offset + 5), height: try field(2, at: offset + 7))
        guard size.pixelCount > 0 else { throw .corrupt(.gif, "its width or height is 0") }
        // Browsers enlarge a canvas that is too small for its first frame.
        try self.init(
            .gif, width: max(try field(2, at: 6), left + size.width),
            height: max(try field(2, at: 8), top + size.height))
        let last = try end(ofDataAt: offset + 11 + (try paletteSize(flagsAt: offset + 9)))
        firstFrame = Frame(byteRange: 0..<last, left: left, top: top, size: size)
    }
}

// MARK: BMP (BITMAPINFOHEADER and its successors)

extension ImageLayout {
    /// Reads the header of an uncompressed BMP file, and checks that all its rows are there.
    init(bmp bytes: [UInt8]) throws(ImageError) {
        func field(_ byteCount: Int, at offset: Int) -> Int {
            bytes.littleEndian(byteCount, at: offset) ?? 0
        }
        guard [40, 52, 56, 108, 124].contains(field(4, at: 14)) else {
            throw .unsupported("OS/2 BMP")
        }
        guard bytes.count >= 54 else { throw .truncated(.bmp) }
        let (depth, compression) = (field(2, at: 28), field(4, at: 30))
        guard compression == 0 || compression == 3 else { throw .unsupported("Compressed BMP") }
        guard (compression == 3 ? [16, 32] : [1, 2, 4, 8, 16, 24, 32]).contains(depth) else {
            throw .corrupt(.bmp, "its bit depth is invalid")
        }
        // A negative height means that the top row comes first.
        let height = abs(Int(Int32(truncatingIfNeeded: field(4, at: 22))))
        try self.init(.bmp, width: field(4, at: 18), height: height)
        let rowByteCount = (storedSize.width * depth + 31) / 32 * 4
        guard field(4, at: 10) + height * rowByteCount <= bytes.count else {
            throw .truncated(.bmp)
        }
    }
}
