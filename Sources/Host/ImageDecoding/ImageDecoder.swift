import CImage
public import Images

/// Decodes image files with libjpeg-turbo, libpng, libwebp and giflib, on any thread.
public enum ImageDecoder {
    /// Decodes an image file, or the first frame of an animation. The result is upright, and
    /// transparent pixels are composited on white, or on black if white would hide the rest.
    public static func decode(_ file: ImageFile) throws(ImageError) -> Bitmap {
        let byteCount = 3 * file.size.pixelCount
        guard bored_can_allocate(byteCount) else { throw .outOfMemory(file.size) }
        var status = bored_image_decoded
        var reason = [CChar](repeating: 0, count: bored_image_reason_size)
        // Uninitialized pages take no memory, so a corrupt file costs only the rows that it has.
        // The decoders write every byte when they succeed.
        let pixels = unsafe [UInt8](unsafeUninitializedCapacity: byteCount) { buffer, count in
            var output = unsafe bored_image_output()
            unsafe output.pixels = buffer.baseAddress
            unsafe output.background = 255
            status = unsafe decode(file, into: &output, reason: &reason)
            let isHidden = unsafe output.has_transparent && output.has_light && !output.has_dark
            if status == bored_image_decoded, isHidden {
                unsafe output.background = 0
                status = unsafe decode(file, into: &output, reason: &reason)
            }
            count = status == bored_image_decoded ? byteCount : 0
        }
        switch status {
        case bored_image_decoded: return Bitmap(size: file.size, pixels: pixels)
        case bored_image_out_of_memory: throw .outOfMemory(file.size)
        case bored_image_truncated: throw .truncated(file.format)
        default:
            let text = reason.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }
            let prefix = "Corrupt JPEG data: ".utf8
            let cause = text.dropFirst(text.starts(with: prefix) ? prefix.count : 0)
            throw .corrupt(file.format, String(decoding: cause, as: UTF8.self))
        }
    }

    /// Runs the C decoder for an image file's format, and returns its status.
    private static func decode(
        _ file: ImageFile, into output: inout bored_image_output, reason: inout [CChar]
    ) -> Int {
        let (size, frame) = (file.layout.storedSize, file.layout.firstFrame)
        let layout = bored_image_layout(
            width: size.width, height: size.height, orientation: Int32(file.layout.orientation),
            left: frame?.left ?? 0, top: frame?.top ?? 0,
            frame_width: (frame?.size ?? size).width, frame_height: (frame?.size ?? size).height)
        let bytes = frame.map { Array(file.bytes[$0.byteRange]) } ?? file.bytes
        // The output has room for the layout's dimensions, which the decoders never exceed.
        let status =
            switch file.format {
            case .jpeg: unsafe bored_decode_jpeg(bytes, bytes.count, layout, &output, &reason)
            case .png: unsafe bored_decode_png(bytes, bytes.count, layout, &output, &reason)
            case .webP: unsafe bored_decode_webp(bytes, bytes.count, layout, &output, &reason)
            case .gif: unsafe bored_decode_gif(bytes, bytes.count, layout, &output, &reason)
            case .bmp: unsafe bored_decode_bmp(bytes, bytes.count, layout, &output, &reason)
            }
        return Int(status)
    }
}
