/// The dimensions of an image in pixels.
public struct ImageSize: Hashable, Sendable {
    public var width: Int
    public var height: Int

    public init(width: Int, height: Int) {
        self.width = width
        self.height = height
    }

    public var pixelCount: Int { width * height }
}

/// A decoded image: upright, opaque, and in 8-bit RGB.
public struct Bitmap: Hashable, Sendable {
    public let size: ImageSize
    /// The red, green and blue bytes of each pixel, row by row from the top, without padding.
    public let pixels: [UInt8]

    public init(size: ImageSize, pixels: [UInt8]) {
        precondition(size.width > 0 && size.height > 0 && pixels.count == 3 * size.pixelCount)
        self.size = size
        self.pixels = pixels
    }
}
