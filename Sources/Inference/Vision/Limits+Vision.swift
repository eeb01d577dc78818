public import Primitives

/// Limits on vision encoders and on the images that they encode.
extension Limits {
    /// The most tokens that an image gets unless a request asks for more, for models that encode an
    /// image as a whole. Their attention takes time quadratic in the number of tokens.
    public static let imageTokenCountDefault = 1_280
    /// The most tokens that one image gets, whatever a request asks for.
    public static let imageTokenCount = 4_096
    /// The maximum number of patches in one tile, all of which attend to each other.
    public static let tilePatchCount = 16_384
    /// The maximum size of the header of a vision encoder's piece.
    static let visionHeaderByteCount = 4_096
}
