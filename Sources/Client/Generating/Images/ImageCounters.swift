/// Counts what a mesh client has done with the images in its requests.
public struct ImageCounters: Hashable, Sendable {
    public var encodedCount = 0
    /// The number of images that were cached, or already being encoded for another request.
    public var reusedCount = 0
    public var localTileCount = 0
    /// The number of tiles that other nodes encoded as tasks.
    public var remoteTileCount = 0
    /// The number of images that are queued, being decoded or being encoded.
    public var waitingCount = 0
    public var cacheByteCount = 0

    public init() {}
}
