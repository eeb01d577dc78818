import Identity
package import Pipelines
import Primitives
package import Transformers

extension TagSequence {
    /// Adds the tags of a generation's next tokens, up to a position.
    package mutating func extend(to count: Int, of generation: Generation) {
        var images: [Int: Digest] = [:]
        for image in generation.settings.images where tags.count < generation.promptCount {
            var bytes = ByteWriter(reserving: 8 + 4 * image.embedding.values.count)
            bytes.write(UInt64(image.embedding.columnCount))
            for value in image.embedding.values { bytes.write(value.bitPattern) }
            let digest = Digest.of(bytes.bytes, for: .prefix)
            for position in image.positions { images[position] = digest }
        }
        while tags.count < count {
            append(token: generation.ids[tags.count], image: images[tags.count])
        }
    }
}
