import CKernels
import Primitives

/// The serialized form of a KV cache, for another stage or for the disk.
extension KeyValueCache {
    /// Serializes the keys and values of `positions` in little-endian order: by position, then by
    /// layer, with the keys of all heads before the values. The result does not depend on paging.
    ///
    /// - Parameter layers: the layers to include, or nil for all.
    public func bytes(of positions: Range<Int>, layers: [Int]? = nil) -> [UInt8] {
        let layers = layers ?? Array(layout.layers.indices)
        precondition(positions.lowerBound >= 0 && positions.upperBound <= count)
        var bytes = [UInt8](
            repeating: 0, count: positions.count * layout.positionByteCount(of: layers))
        unsafe bytes.withUnsafeMutableBytes { target in
            guard let start = target.baseAddress else { return }
            // In bounds: the size was computed for exactly these positions.
            forEach(layers, at: positions) { unsafe $0.save($1, head: $2, to: start + $3) }
        }
        return bytes
    }

    /// Appends serialized keys and values from another node to the KV cache. Returns false and
    /// changes nothing if the bytes are not a whole number of positions or do not fit in the
    /// allocated pages.
    public mutating func append(bytes: [UInt8]) -> Bool {
        let (rowCount, rest) = bytes.count.quotientAndRemainder(
            dividingBy: max(1, layout.positionByteCount))
        guard rest == 0, rowCount <= pagedCount - count else { return false }
        write(bytes[...], layers: Array(layout.layers.indices), rowCount: rowCount)
        advance(by: rowCount)
        return true
    }

    /// Writes some layers' serialized keys and values for new positions, which `advance` commits.
    public mutating func write(_ bytes: ArraySlice<UInt8>, layers: [Int], rowCount: Int) {
        precondition(bytes.count >= rowCount * layout.positionByteCount(of: layers))
        unsafe bytes.withUnsafeBytes { source in
            guard let start = source.baseAddress else { return }
            // In bounds: checked above.
            forEach(layers, at: count..<count + rowCount) {
                unsafe $0.load($1, head: $2, from: start + $3)
            }
        }
    }

    /// Visits each head of some layers' positions, with the byte offset of its layer and position.
    ///
    /// A head's keys for 32 positions share their cache lines, so those are visited together.
    @inline(__always)
    private func forEach(
        _ layers: [Int], at positions: Range<Int>,
        _ body: (CacheLayer, _ position: Int, _ head: Int, _ offset: Int) -> Void
    ) {
        let (size, width) = (layout.positionByteCount(of: layers), PanelMatrix.panelWidth)
        var start = 0
        for index in layers {
            let layer = layer(index)
            for first in stride(from: positions.lowerBound, to: positions.upperBound, by: width) {
                for head in 0..<layer.heads.count {
                    // A row that several positions share belongs to the last of them.
                    for position in first..<min(first + width, positions.upperBound)
                    where (position + 1) % layer.heads.period == 0 {
                        let offset = start + (position - positions.lowerBound) * size
                        body(layer, position, head, offset)
                    }
                }
            }
            start += layer.heads.positionByteCount
        }
    }
}

extension CacheLayer {
    /// Writes one head's part of the `heads.positionByteCount` bytes of a position.
    fileprivate func save(_ position: Int, head: Int, to bytes: UnsafeMutableRawPointer) {
        guard heads.format == .q8 else {
            return unsafe visit(position, head: head) { number, offset in
                unsafe (bytes + offset).storeBytes(of: number.pointee.littleEndian, as: UInt16.self)
            }
        }
        var place = unsafe quantizedPlace(position, head: head)
        let own = unsafe bytes + head * heads.positionByteCount / heads.count
        unsafe bored_quantized_save(&place, own.assumingMemoryBound(to: UInt8.self))
    }

    /// Stores what `save` wrote.
    fileprivate func load(_ position: Int, head: Int, from bytes: UnsafeRawPointer) {
        guard heads.format == .q8 else {
            return unsafe visit(position, head: head) { number, offset in
                let stored = unsafe (bytes + offset).loadUnaligned(as: UInt16.self)
                unsafe number.pointee = UInt16(littleEndian: stored)
            }
        }
        var place = unsafe quantizedPlace(position, head: head)
        let own = unsafe bytes + head * heads.positionByteCount / heads.count
        unsafe bored_quantized_load(&place, own.assumingMemoryBound(to: UInt8.self))
    }

    /// Visits one head's elements, with their offsets among the bytes of their position.
    @inline(__always)
    private func visit(
        _ position: Int, head: Int, _ body: (UnsafeMutablePointer<UInt16>, _ offset: Int) -> Void
    ) {
        var offset = 2 * head * heads.keySize
        func visitNext(_ number: UnsafeMutablePointer<UInt16>) {
            unsafe body(number, offset)
            offset &+= 2
        }
        unsafe visitKey(position, head: head, visitNext)
        offset = 2 * (heads.count * heads.keySize + head * heads.valueSize)
        unsafe visitValue(position, head: head, visitNext)
    }
}
