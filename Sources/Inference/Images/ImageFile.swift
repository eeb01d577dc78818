import Primitives

/// An image file that is well-formed and within the limits, and whose pixels are not yet decoded.
/// Decoding can still find that they are corrupt or truncated.
public struct ImageFile: Hashable, Sendable {
    public let bytes: [UInt8]
    public let format: ImageFormat
    /// The image's dimensions once its EXIF orientation is applied.
    public let size: ImageSize
    public let layout: ImageLayout

    /// Checks an image file's structure and dimensions, without decompressing anything.
    public init(_ bytes: [UInt8]) throws(ImageError) {
        format = try ImageFormat(sniffing: bytes)
        guard bytes.count <= Limits.imageFileByteCount else { throw .tooManyBytes }
        self.bytes = bytes
        switch format {
        case .jpeg: layout = try ImageLayout(jpeg: bytes)
        case .png: layout = try ImageLayout(png: bytes)
        case .webP: layout = try ImageLayout(webP: bytes)
        case .gif: layout = try ImageLayout(gif: bytes)
        case .bmp: layout = try ImageLayout(bmp: bytes)
        }
        let stored = layout.storedSize
        size =
            layout.orientation >= 5 ? ImageSize(width: stored.height, height: stored.width) : stored
    }
}

/// What an image file's headers say about how its pixels are stored.
public struct ImageLayout: Hashable, Sendable {
    /// The compressed data of an animation's first frame, and the rectangle that the frame covers.
    public struct Frame: Hashable, Sendable {
        public let byteRange: Range<Int>
        public let left: Int
        public let top: Int
        public let size: ImageSize
    }

    /// The image's dimensions before its EXIF orientation is applied.
    public let storedSize: ImageSize
    /// The image's EXIF orientation, from 1 (upright) to 8. Those from 5 swap width and height.
    public internal(set) var orientation = 1
    /// The first frame of a GIF or an animated WebP file, or the data of a JPEG file that no end
    /// marker follows; nil for any other image.
    public internal(set) var firstFrame: Frame?

    /// Checks an image's dimensions against the limits.
    init(_ format: ImageFormat, width: Int, height: Int) throws(ImageError) {
        guard width > 0, height > 0 else { throw .corrupt(format, "its width or height is 0") }
        storedSize = ImageSize(width: width, height: height)
        guard max(width, height) <= Limits.imageSideLength,
            storedSize.pixelCount <= Limits.imagePixelCount
        else { throw .tooManyPixels(storedSize) }
    }

    /// Reads the orientation from EXIF data, which has the structure of a TIFF file. Image viewers
    /// ignore malformed EXIF data, so it counts as upright.
    static func orientation(exif: ArraySlice<UInt8>) -> Int {
        let tiff = Array(exif.dropFirst(exif.starts(with: "Exif\0\0".utf8) ? 6 : 0))
        let isLittleEndian = tiff.has("II", at: 0)
        func field(_ byteCount: Int, at offset: Int) -> Int? {
            isLittleEndian
                ? tiff.littleEndian(byteCount, at: offset) : tiff.bigEndian(byteCount, at: offset)
        }
        guard field(2, at: 2) == 42, let directory = field(4, at: 4),
            let entryCount = field(2, at: directory)
        else { return 1 }
        for index in 0..<entryCount {
            let entry = directory + 2 + 12 * index
            guard let tag = field(2, at: entry) else { break }
            guard tag == 0x0112 else { continue }
            // The standard's type is SHORT, but some writers use LONG (4).
            let value = field(field(2, at: entry + 2) == 4 ? 4 : 2, at: entry + 8) ?? 1
            return (1...8).contains(value) ? value : 1
        }
        return 1
    }
}
