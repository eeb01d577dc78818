/// An image file format that can be decoded.
public enum ImageFormat: Hashable, Sendable, CustomStringConvertible {
    case jpeg, png, webP, gif, bmp

    /// Identifies an image's format from its first bytes, because file names and MIME types are
    /// often wrong. The error names the format if it is a known one that can't be decoded.
    public init(sniffing bytes: [UInt8]) throws(ImageError) {
        guard !bytes.isEmpty else { throw .empty }
        if bytes.has("\u{FF}\u{D8}\u{FF}", at: 0) {
            self = .jpeg
        } else if bytes.has("\u{89}PNG", at: 0) {
            self = .png
        } else if bytes.has("RIFF", at: 0), bytes.has("WEBP", at: 8) {
            self = .webP
        } else if bytes.has("GIF87a", at: 0) || bytes.has("GIF89a", at: 0) {
            self = .gif
        } else if bytes.has("BM", at: 0), bytes.has("\0\0\0", at: 15) {
            self = .bmp
        } else {
            throw Self.refusal(of: bytes)
        }
    }

    public var description: String {
        switch self {
        case .jpeg: "JPEG"
        case .png: "PNG"
        case .webP: "WebP"
        case .gif: "GIF"
        case .bmp: "BMP"
        }
    }

    /// The file signatures of formats that people mistake for supported images, in Latin-1.
    private static let signatures: [(name: String, prefixes: [String])] = [
        ("Camera raw", ["FUJIFILMCCD-RAW", "IIRO", "IIU\0", "II*\0\u{10}\0\0\0CR"]),
        ("TIFF", ["II*\0", "MM\0*", "II+\0", "MM\0+"]),
        ("PDF", ["%PDF-"]),
        ("PostScript", ["%!PS", "\u{C5}\u{D0}\u{D3}\u{C6}"]),
        ("JPEG XL", ["\u{FF}\n", "\0\0\0\u{C}JXL "]),
        ("JPEG 2000", ["\u{FF}O\u{FF}Q", "\0\0\0\u{C}jP  "]),
        ("JPEG XR", ["II\u{BC}"]),
        ("Photoshop", ["8BPS"]),
        ("GIMP", ["gimp xcf"]),
        ("ICO", ["\0\0\u{1}\0"]),
        ("QOI", ["qoif"]),
        ("OpenEXR", ["v/1\u{1}"]),
        ("Netpbm", (1...7).map { "P\($0)\n" }),
        ("Video", ["\u{1A}E\u{DF}\u{A3}"]),
    ]

    private static func refusal(of bytes: [UInt8]) -> ImageError {
        // An ISO base media file starts with a list of four-letter brands.
        if bytes.has("ftyp", at: 4) {
            let end = min(bytes.bigEndian(4, at: 0) ?? 0, 256)
            func lists(_ brands: String...) -> Bool {
                stride(from: 8, to: end, by: 4).contains { offset in
                    brands.contains { bytes.has($0, at: offset) }
                }
            }
            if lists("avif", "avis") { return .unsupported("AVIF") }
            if lists("heic", "heix", "hevc", "mif1", "msf1") { return .unsupported("HEIC") }
            return .unsupported(lists("crx ") ? "Camera raw" : "Video")
        }
        for (name, prefixes) in signatures where prefixes.contains(where: { bytes.has($0, at: 0) })
        {
            return .unsupported(name)
        }
        if bytes.has("DICM", at: 128) { return .unsupported("DICOM") }
        // The first of these tags decides, because a web page may contain an SVG.
        let text = bytes.prefix(1_024).map { (65...90).contains($0) ? $0 + 32 : $0 }
        for offset in text.indices where text[offset] == UInt8(ascii: "<") {
            if text.has("<svg", at: offset) { return .unsupported("SVG") }
            if text.has("<html", at: offset) || text.has("<!doctype html", at: offset) {
                return .webPage
            }
        }
        return .unknownFormat
    }
}

/// Bounds-checked reads of the fields in an image file's headers.
extension [UInt8] {
    /// Whether the bytes at an offset are the Latin-1 encoding of `text`.
    func has(_ text: String, at offset: Int) -> Bool {
        var index = offset
        for scalar in text.unicodeScalars {
            guard index < count, self[index] == scalar.value else { return false }
            index += 1
        }
        return true
    }

    /// Reads a big-endian unsigned integer, or returns nil if it extends past the last byte.
    func bigEndian(_ byteCount: Int, at offset: Int) -> Int? {
        guard offset + byteCount <= count else { return nil }
        return self[offset..<offset + byteCount].reduce(0) { $0 << 8 | Int($1) }
    }

    /// Reads a little-endian unsigned integer, or returns nil if it extends past the last byte.
    func littleEndian(_ byteCount: Int, at offset: Int) -> Int? {
        guard offset + byteCount <= count else { return nil }
        return self[offset..<offset + byteCount].reversed().reduce(0) { $0 << 8 | Int($1) }
    }
}
