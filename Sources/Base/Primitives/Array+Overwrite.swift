extension [UInt8] {
    /// Overwrites part of a byte array with `bytes`, from index `start` on. Traps if they do not
    /// fit.
    public mutating func overwrite(from start: Int, with bytes: Span<UInt8>) {
        // The range is checked once here; a loop over the bytes would check each one.
        unsafe withUnsafeMutableBufferPointer { target in
            precondition(start >= 0 && start + bytes.count <= target.count)
            unsafe bytes.withUnsafeBufferPointer { source in
                _ = unsafe target[start..<start + source.count].update(fromContentsOf: source)
            }
        }
    }
}
