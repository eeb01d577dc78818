public import Generating

extension MetricsText {
    /// Appends the API server's counters of encoded and cached images to a Prometheus exposition.
    public mutating func add(images: ImageCounters) {
        add(
            "images_encoded_total", .counter, "Images that the vision encoder has processed.",
            [.init(Double(images.encodedCount))])
        add(
            "image_cache_hits_total", .counter, "Images that did not have to be encoded again.",
            [.init(Double(images.reusedCount))])
        add(
            "image_tiles_total", .counter, "Tiles encoded, by where that happened.",
            [
                .init(Double(images.localTileCount), [.init("place", "local")]),
                .init(Double(images.remoteTileCount), [.init("place", "mesh")]),
            ])
        add(
            "images_waiting", .gauge, "Images that are queued or being encoded.",
            [.init(Double(images.waitingCount))])
        add(
            "image_cache_bytes", .gauge, "Memory used by the embeddings of recent images.",
            [.init(Double(images.cacheByteCount))])
    }
}
