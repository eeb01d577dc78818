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

    mutating func readBits(_ count: Int) throws(WireError) -> [Bool] {
        let bytes = try readBytes((count + 7) / 8)
        return (0..<count).map { (index: Int) in
            let bit: UInt8 = 1 << (index % 8)
            return bytes[index / 8] & bit != 0
        }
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

    mutating func writeBits(_ bits: [Bool]) {
        var bytes = [UInt8](repeating: 0, count: (bits.count + 7) / 8)
        for index in bits.indices where bits[index] { bytes[index / 8] |= 1 << (index % 8) }
        write(bytes)
    }
}
