public import Wire

extension Capacity {
    /// Restates the memory and speed of a node that keeps only a part of each layer in memory, so
    /// that a client can plan with the layers' whole sizes.
    public mutating func stretch(toLayers whole: [UInt64], thatTake resident: [UInt64]) {
        guard whole != resident else { return }
        /// The size up to which every range of layers fits in some memory.
        func room(in byteCount: UInt64) -> UInt64 {
            var room = whole.reduce(0, +)
            for lower in whole.indices {
                var (size, taken) = (UInt64(0), UInt64(0))
                for layer in lower..<whole.count where taken <= byteCount {
                    (size, taken) = (size + whole[layer], taken + resident[layer])
                }
                if taken > byteCount { room = min(room, size - 1) }
            }
            return max(room, byteCount)
        }
        let spare = min(usableByteCount.less(memoryByteCount), cacheByteCount)
        (memoryByteCount, freeByteCount) = (room(in: memoryByteCount), room(in: freeByteCount))
        usableByteCount = memoryByteCount + spare
        // The less of a layer is in memory, the more a token waits for the disk.
        let part = Double(resident.reduce(0, +)) / Double(whole.reduce(0, +))
        weightsPerSecond = UInt64(Double(weightsPerSecond) * part / 2)
    }
}
