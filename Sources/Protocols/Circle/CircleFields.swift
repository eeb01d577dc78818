internal import Primitives
internal import Wire

/// The kinds of fields that several circle messages have.
extension ByteReader {
    mutating func readAmount() throws(WireError) -> UInt64 {
        let amount = try readVarint()
        guard amount <= Limits.inventoryAmount else { throw .overLimit }
        return amount
    }

    mutating func readLayers() throws(WireError) -> LayerRange {
        let lower = try readCount(limit: Limits.layerCount)
        let upper = try readCount(limit: Limits.layerCount)
        guard lower <= upper else { throw .invalid }
        return LayerRange(lower, upper)
    }

}

extension ByteWriter {
    mutating func writeAmount(_ amount: UInt64) {
        writeVarint(min(amount, Limits.inventoryAmount))
    }

    mutating func writeLayers(_ layers: LayerRange) {
        writeVarint(layers.lower)
        writeVarint(layers.upper)
    }

}
