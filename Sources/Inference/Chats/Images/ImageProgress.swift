/// How far the vision encoder has come with those images of a request that were not cached.
public struct ImageProgress: Hashable, Sendable {
    /// The name of the model whose vision encoder is running.
    public var model: String
    public var doneTileCount: Int
    public var tileCount: Int
    /// The finished share of a request's image encoding, from 0 to 1. It also grows within a tile.
    public var share: Double

    public init(model: String, doneTileCount: Int, tileCount: Int, share: Double) {
        self.model = model
        self.doneTileCount = doneTileCount
        self.tileCount = tileCount
        self.share = share
    }
}
