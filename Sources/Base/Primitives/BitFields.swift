/// Booleans, packed eight to a byte from its lowest bit.
extension ByteReader {
    package mutating func readBits(_ count: Int) throws(WireError) -> [Bool] {
        let bytes = try readBytes((count + 7) / 8)
        return (0..<count).map { (index: Int) in
            let bit: UInt8 = 1 << (index % 8)
            return bytes[index / 8] & bit != 0
        }
    }
}

extension ByteWriter {
    package mutating func writeBits(_ bits: [Bool]) {
        var bytes = [UInt8](repeating: 0, count: (bits.count + 7) / 8)
        for index in bits.indices where bits[index] { bytes[index / 8] |= 1 << (index % 8) }
        write(bytes)
    }
}
