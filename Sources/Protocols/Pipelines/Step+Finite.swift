extension Step {
    /// Whether activations in wire format (little-endian Float32) contain no NaN and no infinity.
    /// Rounding to bf16 or q8 never makes such a value finite, so this holds for every format.
    public static func isFinite(_ rows: [UInt8]) -> Bool {
        // Adding 1 to an exponent of all ones carries into the sign bit. The loop has no branch, so
        // that it is vectorized. Its loads are unaligned, and stay within the array.
        let carries = unsafe rows.withUnsafeBytes { bytes in
            var carries: UInt32 = 0
            for index in 0..<bytes.count / 4 {
                let bits = unsafe bytes.loadUnaligned(fromByteOffset: index &* 4, as: UInt32.self)
                carries |= (bits.littleEndian & 0x7F80_0000) &+ 0x0080_0000
            }
            return carries
        }
        return carries >> 31 == 0
    }
}
