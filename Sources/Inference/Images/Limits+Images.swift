public import Primitives

/// Limits on the image files in prompts. They are checked before any pixel is decoded.
extension Limits {
    /// The maximum size of an image file. Larger ones are rejected.
    public static let imageFileByteCount = 100_000_000
    /// The maximum number of pixels in an image file, which admits a 64-megapixel photo. Decoded,
    /// such an image takes 210 MB. Larger ones are rejected.
    public static let imagePixelCount = 70_000_000
    /// The maximum width and height of an image file, in pixels. Larger ones are rejected.
    public static let imageSideLength = 200_000
    /// The maximum number of scans in a JPEG file. Each takes a pass over the image however few
    /// bytes it has, and encoders write about ten. Files with more are rejected.
    public static let jpegScanCount = 100
}
