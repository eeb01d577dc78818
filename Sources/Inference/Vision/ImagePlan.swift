public import Images

/// The tiles into which a vision encoder divides an image, and the text that stands for the image
/// in a prompt.
public struct ImagePlan: Hashable, Sendable {
    /// The size in pixels of each of an image's tiles.
    public let tileSize: ImageSize
    /// The number of tiles of an image, each of which can be encoded on its own.
    public let tileCount: Int
    /// The number of image tokens in all of an image's tiles.
    public let tokenCount: Int
    /// The text that replaces the chat template's marker for an image: the image token once for
    /// each embedding, and any separators.
    public let text: String
    /// The sizes through which an image is resized, in order, before it is cut into tiles.
    let steps: [ImageSize]
}

extension ImagePlan {
    /// Plans an image that is resized once and encoded as a single tile.
    init(columnCount: Int, rowCount: Int, of shape: VisionShape, text: String) {
        let size = ImageSize(
            width: columnCount * shape.tokenSide, height: rowCount * shape.tokenSide)
        self.init(
            tileSize: size, tileCount: 1, tokenCount: columnCount * rowCount, text: text,
            steps: [size])
    }
}

extension VisionShape {
    /// The text of `count` consecutive image tokens.
    func imageTokens(_ count: Int) -> String { String(repeating: imageToken, count: count) }
}

/// The place of a patch in its tile.
struct Patch {
    let row: Int
    let column: Int
}

/// The patches of a tile, ordered by the image token that they belong to. The tokens, and the
/// patches of each token, run line by line.
struct PatchGrid {
    let rowCount: Int
    let columnCount: Int
    private let mergeSize: Int

    /// Divides a tile into patches. Returns nil if it has no image token or too many.
    init?(_ size: ImageSize, of shape: VisionShape) {
        let (across, down) = (size.width / shape.tokenSide, size.height / shape.tokenSide)
        guard across > 0, down > 0, across <= shape.tileTokenLimit / down
        else { return nil }
        mergeSize = shape.mergeSize
        (rowCount, columnCount) = (down * mergeSize, across * mergeSize)
    }

    var count: Int { rowCount * columnCount }

    subscript(index: Int) -> Patch {
        let (token, place) = index.quotientAndRemainder(dividingBy: mergeSize * mergeSize)
        let (line, column) = token.quotientAndRemainder(dividingBy: columnCount / mergeSize)
        return Patch(
            row: line * mergeSize + place / mergeSize,
            column: column * mergeSize + place % mergeSize)
    }
}
