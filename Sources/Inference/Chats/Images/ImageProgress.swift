import JSON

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

    /// The progress of image encoding as a comment in a stream of server-sent events. The web UI
    /// displays it, and for other clients it is a keepalive.
    var comment: String {
        var line = JSONLine()
        line.add("tilesDone", doneTileCount)
        line.add("tiles", tileCount)
        line.add("share", (share * 100).rounded(.down) / 100)
        return ": encoding \(line.text)\n\n"
    }
}
