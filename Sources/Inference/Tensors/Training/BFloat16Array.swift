import CKernels

/// Adapters and gradients in transit: little-endian bfloat16, which has the range of Float32 in
/// half its size.
public enum BFloat16Array {
    /// Rounds and encodes numbers. Returns nil if one is not finite.
    public static func encode(_ numbers: [Float]) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: 2 * numbers.count)
        return unsafe bored_bf16_from_float(numbers, numbers.count, &bytes) != 0 ? bytes : nil
    }

    public static func isFinite(_ bytes: ArraySlice<UInt8>) -> Bool {
        unsafe bytes.withUnsafeBufferPointer {
            unsafe bored_bf16_is_finite($0.baseAddress, $0.count / 2) != 0
        }
    }

    public static func decode(_ bytes: ArraySlice<UInt8>) -> [Float] {
        var numbers = [Float](repeating: 0, count: bytes.count / 2)
        add(bytes, to: &numbers)
        return numbers
    }

    /// Adds encoded numbers to as many others.
    package static func add(_ bytes: ArraySlice<UInt8>, to sums: inout [Float]) {
        precondition(bytes.count == 2 * sums.count)
        unsafe bytes.withUnsafeBufferPointer {
            unsafe bored_add_bf16($0.baseAddress, sums.count, &sums)
        }
    }
}
