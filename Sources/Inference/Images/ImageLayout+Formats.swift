import Primitives

// MARK: JPEG (ITU-T T.81, annex B)

extension ImageLayout {
    /// Walks the markers of a JPEG file up to the end of its first image's data. Whatever follows,
    /// such as a phone's depth map or video, is ignored, and the end marker may be missing.
    init(jpeg bytes: [UInt8]) throws(ImageError) {
        var layout: ImageLayout?
        var orientation: Int?
        var scans = JPEGScans()
        var offset = 2
        while !scans.isComplete {
            guard let marker = Self.nextMarker(in: bytes, &offset) else { throw .truncated(.jpeg) }
            if marker == 0xD9 { break }
            if marker == 0xD8 { throw .corrupt(.jpeg, "another image starts inside it") }
            // The length includes its own two bytes, but some writers give an empty segment 0.
            guard let length = bytes.bigEndian(2, at: offset).map({ max($0, 2) }),
                offset + length <= bytes.count
            else { throw .truncated(.jpeg) }
            switch marker {
            case 0xC0...0xC2 where layout == nil:
                guard length >= 8, let height = bytes.bigEndian(2, at: offset + 3),
                    let width = bytes.bigEndian(2, at: offset + 5)
                else { throw .corrupt(.jpeg, "its frame header is too short") }
                guard bytes[offset + 2] != 12 else { throw .unsupported("12-bit JPEG") }
                layout = try ImageLayout(.jpeg, width: width, height: height)
                (scans.isProgressive, scans.channelCount) = (marker == 0xC2, Int(bytes[offset + 7]))
            case 0xC3 where layout == nil: throw .unsupported("Lossless JPEG")
            case 0xC9...0xCB where layout == nil: throw .unsupported("Arithmetic-coded JPEG")
            case 0xDE where layout == nil: throw .unsupported("Hierarchical JPEG")
            case 0xF7 where layout == nil: throw .unsupported("JPEG-LS")
            case 0xDA:
                scans.add(header: Array(bytes[offset + 2..<offset + length]))
                guard scans.count <= Limits.jpegScanCount else { throw .tooManyScans }
            case 0xE1 where orientation == nil && bytes.has("Exif\0\0", at: offset + 2):
                orientation = Self.orientation(exif: bytes[offset + 2..<offset + length])
            default: break
            }
            offset += length
        }
        guard let layout, scans.count > 0 else { throw .corrupt(.jpeg, "it has no image data") }
        self = layout
        self.orientation = orientation ?? 1
        if scans.isComplete, let end = Self.unmarkedEnd(ofScanAt: offset, in: bytes) {
            firstFrame = Frame(byteRange: 0..<end, left: 0, top: 0, size: storedSize)
        }
    }

    /// Where the data of a JPEG file's last scan ends, or nil if the end marker follows it.
    private static func unmarkedEnd(ofScanAt start: Int, in bytes: [UInt8]) -> Int? {
        var offset = start
        let marker = nextMarker(in: bytes, &offset)
        if let marker, marker >= 0xD9 { return marker == 0xD9 ? nil : offset - 2 }
        // Frame buffers and unfinished downloads are padded, and padding would decode to made-up
        // pixels. One zero stays, because complete data often ends with one.
        let end = marker == nil ? bytes.count : offset - 2
        let paddingCount = bytes[start..<end].reversed().prefix { $0 == bytes[end - 1] }.count
        return paddingCount > 2 ? end - paddingCount + (bytes[end - 1] == 0 ? 1 : 0) : end
    }

    /// Moves `offset` past the next JPEG marker that starts a segment or delimits an image, and
    /// returns its code. Skips compressed data, restart markers and fill bytes.
    private static func nextMarker(in bytes: [UInt8], _ offset: inout Int) -> UInt8? {
        let last = bytes.count - 1
        while offset < last {
            offset += 1
            guard bytes[offset - 1] == 0xFF else { continue }
            let code = bytes[offset]
            if code > 1, code < 0xFF, code < 0xD0 || code > 0xD7 {
                offset += 1
                return code
            }
        }
        return nil
    }
}

/// Tells from the headers of a JPEG file's scans which of them is the last.
private struct JPEGScans {
    var isProgressive = false
    var channelCount = 0
    private(set) var count = 0
    /// The DCT coefficients that have all their bits, each as 64 times its channel plus its index.
    private var finished = Set<Int>()

    var isComplete: Bool { channelCount > 0 && finished.count >= 64 * channelCount }

    mutating func add(header: [UInt8]) {
        count += 1
        // The decoder refuses a malformed header.
        guard let listed = header.first, listed <= 4, header.count == 4 + 2 * Int(listed) else {
            return
        }
        let tail = header.count - 3
        for place in stride(from: 1, to: tail, by: 2) {
            if !isProgressive {
                // Cameras write wrong channel IDs and ranges here, which decoders ignore.
                finished.formUnion(finished.count..<finished.count + 64)
            } else if header[tail + 2] & 15 == 0 {
                let band = stride(from: Int(header[tail]), through: Int(header[tail + 1]), by: 1)
                finished.formUnion(band.map { 64 * Int(header[place]) + $0 })
            }
        }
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
