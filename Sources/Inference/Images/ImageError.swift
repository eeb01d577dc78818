import Primitives

/// The reason that an image file can't be used. Its description gives the cause and the remedy.
public enum ImageError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The image file has no bytes.
    case empty
    /// The bytes given as an image begin with no known file signature.
    case unknownFormat
    /// The image is in a known format or variant that is not decoded, such as "HEIC".
    case unsupported(String)
    /// A web page was given as an image, as happens when a download saves the wrong link.
    case webPage
    /// The image file ends before its format says that it does.
    case truncated(ImageFormat)
    /// The image file violates its format, for the given reason.
    case corrupt(ImageFormat, String)
    /// The image file is larger than `Limits.imageFileByteCount`.
    case tooManyBytes
    /// The image exceeds the limit on its pixel count, or on its width or height.
    case tooManyPixels(ImageSize)
    /// A JPEG file has more scans than `Limits.jpegScanCount`.
    case tooManyScans
    /// The memory for decoding an image of this size could not be allocated.
    case outOfMemory(ImageSize)

    public var description: String {
        switch self {
        case .empty: "The image is empty. Send a JPEG, PNG or WebP file."
        case .unknownFormat: "The file is not in a known image format. Use JPEG, PNG or WebP."
        case .unsupported(let name):
            "\(name) files are not supported as images. Convert the file to a standard JPEG, PNG "
                + "or WebP."
        case .webPage: "The file is a web page, not an image. Download the image itself."
        case .truncated(let format):
            "The \(format) image is truncated. Download or copy it again."
        case .corrupt(let format, let reason):
            "The \(format) image is corrupt (\(reason)). Download or export it again."
        case .tooManyBytes:
            "The image file is too large: the limit is \(Limits.imageFileByteCount / 1_000_000) "
                + "MB. Scale it down or save it as JPEG."
        case .tooManyPixels(let size):
            "The image is too large: it has \(size.width) x \(size.height) pixels, and the limit "
                + "is \(Limits.imagePixelCount / 1_000_000) megapixels and "
                + "\(Limits.imageSideLength) pixels on a side. Scale it down or crop it."
        case .tooManyScans:
            "The JPEG image has more than \(Limits.jpegScanCount) scans. Save it again as a "
                + "baseline JPEG or as PNG."
        case .outOfMemory(let size):
            "There is not enough memory to decode an image of \(size.width) x \(size.height) "
                + "pixels. Scale it down."
        }
    }
}
