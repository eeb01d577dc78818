import Primitives
import Tensors

/// Saves and restores a KV cache layer by layer, in a form that does not depend on which other
/// layers its stage runs.
extension RequestKVCache {
    /// The keys and values of one of the model's layers.
    package struct Part: Sendable {
        /// The layer that computes them, which is on an earlier stage if they are borrowed.
        package let layer: Int
        package let positionByteCount: Int
        fileprivate let slots: [Int]
    }

    /// The recurrent state of one of the model's layers.
    package struct StatePart: Sendable {
        package let layer: Int
        fileprivate var ranges: [Range<Int>]

        package var byteCount: Int { 4 * ranges.reduce(0) { $0 + $1.count } }
    }

    package func parts(of shape: ModelShape) -> [Part] {
        let layout = keyValues.layout
        return layers.range.map { layer in
            let slots = Array(
                stride(from: layer - layers.lower, to: layout.layerCount, by: layers.count))
            return Part(
                layer: shape.lender(ofLayer: layer) ?? layer,
                positionByteCount: layout.positionByteCount(of: slots), slots: slots)
        }.filter { $0.positionByteCount > 0 }
    }

    package func stateParts(of shape: ModelShape) -> [StatePart] {
        guard let layout = states?.layout else { return [] }
        return zip(layers.range, layout.offsets).map { layer, offset in
            var ranges = offset.map { [$0..<$0 + shape.recurrentSize(ofLayer: layer)] } ?? []
            if shape.ngrams?.layer == layer, let start = layout.ngrams?.offset {
                ranges.append(start..<layout.count)
            }
            return StatePart(layer: layer, ranges: ranges)
        }.filter { $0.byteCount > 0 }
    }

    package func bytes(of part: Part, at positions: Range<Int>) -> [UInt8] {
        keyValues.bytes(of: positions, layers: part.slots)
    }

    /// The state as the last forward pass has left it.
    package func bytes(of part: StatePart) -> [UInt8] {
        part.ranges.flatMap { states?.current.littleEndianBytes(of: $0) ?? [] }
    }

    /// Appends positions from the bytes of all parts. Returns false if memory or a part is missing.
    package func append(rowCount: Int, parts: [Part], _ bytes: (Part) -> ArraySlice<UInt8>?) -> Bool
    {
        guard promise(positionCount: positionCount + rowCount) else { return false }
        reserve(rowCount: rowCount)
        for part in parts {
            guard let bytes = bytes(part) else { return false }
            keyValues.write(bytes, layers: part.slots, rowCount: rowCount)
        }
        keyValues.advance(by: rowCount)
        return true
    }

    /// Sets the recurrent state to the one at a position. Returns false if a part is missing.
    package func restoreStates(
        at position: Int, parts: [StatePart], _ bytes: (StatePart) -> [UInt8]?
    ) -> Bool {
        guard let states else { return true }
        var all = FloatBuffer(count: states.layout.count)
        for part in parts {
            guard var rest = bytes(part)?[...] else { return false }
            for range in part.ranges {
                all.write(littleEndian: rest.prefix(4 * range.count), at: range.lowerBound)
                rest = rest.dropFirst(4 * range.count)
            }
        }
        states.truncate(to: position, from: all)
        return true
    }
}
