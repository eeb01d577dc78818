import CResample

/// The filter that weights neighboring pixels when an image is resized.
public enum ResamplingFilter: Hashable, Sendable, CaseIterable {
    case bilinear, bicubic, lanczos

    fileprivate var code: Int32 {
        switch self {
        case .bilinear: Int32(bored_filter_bilinear)
        case .bicubic: Int32(bored_filter_bicubic)
        case .lanczos: Int32(bored_filter_lanczos)
        }
    }
}

extension Bitmap {
    /// Resizes an image with antialiasing. The pixels are the same on every CPU, and equal those of
    /// `Image.resize` in Pillow 13.
    public func resized(to target: ImageSize, filter: ResamplingFilter) -> Bitmap {
        precondition(target.width > 0 && target.height > 0)
        // Each pass rounds, so their order affects the pixels. With this rule, the image between
        // them is never larger than both the input and the output.
        let isHeightFirst = size.height - target.height > max(0, 2 * (size.width - target.width))
        let middle =
            isHeightFirst
            ? ImageSize(width: size.width, height: target.height)
            : ImageSize(width: target.width, height: size.height)
        return resizedAlongOneAxis(to: middle, filter).resizedAlongOneAxis(to: target, filter)
    }

    /// Copies a rectangle, which must lie within the image.
    public func cropped(left: Int, top: Int, size part: ImageSize) -> Bitmap {
        precondition(left >= 0 && left + part.width <= size.width)
        precondition(top >= 0 && top + part.height <= size.height)
        guard part != size else { return self }
        var result: [UInt8] = []
        result.reserveCapacity(3 * part.pixelCount)
        for row in top..<top + part.height {
            let start = 3 * (row * size.width + left)
            result += pixels[start..<start + 3 * part.width]
        }
        return Bitmap(size: part, pixels: result)
    }

    private func resizedAlongOneAxis(to target: ImageSize, _ filter: ResamplingFilter) -> Bitmap {
        guard target != size else { return self }
        let isWidth = target.height == size.height
        let (from, to) = isWidth ? (size.width, target.width) : (size.height, target.height)
        var scratch = [Int32](
            repeating: 0, count: bored_resample_scratch_count(filter.code, from, to))
        var output = [UInt8](repeating: 0, count: 3 * target.pixelCount)
        // All three arrays have the sizes that the C functions derive from these dimensions.
        if isWidth {
            unsafe bored_resample_width(
                filter.code, pixels, size.height, from, to, &scratch, &output)
        } else {
            unsafe bored_resample_height(
                filter.code, pixels, size.width, from, to, &scratch, &output)
        }
        return Bitmap(size: target, pixels: output)
    }
}
