import Images
import Testing

@Suite struct ImageResizingTests {
    @Test func `resizing equals Pillow in every pixel, with each filter`() throws {
        for vector in try ImageVectors.load().resized {
            let size = ImageSize(vector.from)
            let pixels = (0..<3 * size.pixelCount).map { (index: Int) in
                UInt8(clamping: (index * index * 7_919 + index * 31) % 1_021 - 383)
            }
            let bitmap = Bitmap(size: size, pixels: pixels)
            let hashes = ResamplingFilter.allCases.map {
                bitmap.resized(to: ImageSize(vector.to), filter: $0).hash
            }
            #expect(hashes == vector.hashes, "\(vector.from) to \(vector.to)")
        }
    }

    @Test func `cropping copies a rectangle`() {
        let bitmap = Bitmap(size: ImageSize(width: 3, height: 3), pixels: Array(0..<27))
        let part = bitmap.cropped(left: 1, top: 1, size: ImageSize(width: 1, height: 2))
        #expect(part.pixels == [12, 13, 14, 21, 22, 23])
    }
}
