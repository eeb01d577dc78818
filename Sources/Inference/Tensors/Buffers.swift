import CKernels

/// A uniquely owned allocation of zeroed memory.
@safe struct OwnedMemory: ~Copyable {
    let base: UnsafeMutableRawPointer
    let byteCount: Int

    init(byteCount: Int) {
        precondition(byteCount >= 0)
        guard let memory = unsafe bored_allocate(byteCount) else {
            fatalError("out of memory allocating \(byteCount) bytes")
        }
        unsafe base = memory
        self.byteCount = byteCount
    }

    deinit { unsafe bored_free(base, byteCount) }
}

/// A uniquely owned, zero-initialized Float32 buffer, aligned to 64 bytes. Large buffers request
/// huge pages.
@safe public struct FloatBuffer: ~Copyable {
    private let memory: OwnedMemory
    public let count: Int

    public init(count: Int) {
        memory = OwnedMemory(byteCount: count * MemoryLayout<Float>.stride)
        self.count = count
    }

    // Valid for `count` floats while `self` lives. Every caller checks its own bounds.
    var base: UnsafeMutablePointer<Float> {
        unsafe memory.base.assumingMemoryBound(to: Float.self)
    }

    public subscript(index: Int) -> Float {
        get {
            precondition(index >= 0 && index < count)
            return unsafe base[index]
        }
        set {
            precondition(index >= 0 && index < count)
            unsafe base[index] = newValue
        }
    }

    public func withSpan<Result, Failure: Error>(
        _ body: (Span<Float>) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try body(unsafe Span(_unsafeStart: base, count: count))
    }

    public mutating func withMutableSpan<Result, Failure: Error>(
        _ body: (inout MutableSpan<Float>) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        var span = unsafe MutableSpan(_unsafeStart: base, count: count)
        return try body(&span)
    }

    /// Copies a float buffer's elements into an array, for tests, logs and the wire.
    public func array(_ range: Range<Int>? = nil) -> [Float] {
        let range = range ?? 0..<count
        precondition(range.lowerBound >= 0 && range.upperBound <= count)
        return unsafe Array(UnsafeBufferPointer(start: base + range.lowerBound, count: range.count))
    }

    /// Overwrites a float buffer's elements with `numbers`, starting at `offset`.
    public mutating func write(_ numbers: [Float], at offset: Int = 0) {
        precondition(offset >= 0 && numbers.count <= count - offset)
        for (index, number) in numbers.enumerated() { unsafe base[offset + index] = number }
    }
}

// MARK: rows

extension FloatBuffer {
    /// Copies the first `count` elements of another float buffer into this one.
    public mutating func copy(_ other: borrowing FloatBuffer, count: Int) {
        precondition(count >= 0 && count <= min(self.count, other.count))
        unsafe base.update(from: other.base, count: count)
    }

    /// Zeroes the first `count` elements of a float buffer.
    public mutating func clear(count: Int) {
        precondition(count >= 0 && count <= self.count)
        unsafe base.update(repeating: 0, count: count)
    }

    /// Zeroes `width` elements of each row.
    public mutating func clearRows(_ layout: RowLayout, rowCount: Int, width: Int) {
        layout.check(rowCount: rowCount, width: width, within: count)
        for row in 0..<rowCount {
            unsafe (base + layout.offset + row * layout.stride).update(repeating: 0, count: width)
        }
    }

    /// Copies row `row` of another buffer to row `place`. Rows have `width` elements in both
    /// buffers.
    public mutating func copyRow(
        _ row: Int, of other: borrowing FloatBuffer, to place: Int, width: Int
    ) {
        precondition(row >= 0 && width >= 0 && (row + 1) * width <= other.count)
        precondition(place >= 0 && (place + 1) * width <= count)
        unsafe (base + place * width).update(from: other.base + row * width, count: width)
    }

    /// Moves a range of rows within a float buffer so that they start at row `place`. The source
    /// and destination may overlap.
    public mutating func moveRows(_ rows: Range<Int>, to place: Int, width: Int) {
        precondition(rows.lowerBound >= 0 && width >= 0 && rows.upperBound * width <= count)
        precondition(place >= 0 && (place + rows.count) * width <= count)
        unsafe (base + place * width).update(
            from: base + rows.lowerBound * width, count: rows.count * width)
    }

    /// Adds `factor` times a row of another buffer to row `place` of this one, without fused
    /// multiply-add.
    public mutating func add(
        row: Int, of other: borrowing FloatBuffer, times factor: Float, to place: Int, width: Int
    ) {
        precondition(row >= 0 && width >= 0 && (row + 1) * width <= other.count)
        precondition(place >= 0 && (place + 1) * width <= count)
        let (x, y) = unsafe (other.base + row * width, base + place * width)
        for index in 0..<width { unsafe y[index] = y[index] + factor * x[index] }
    }
}

// MARK: bytes

extension FloatBuffer {
    /// Overwrites the elements starting at `offset` with little-endian Float32s, the wire format of
    /// activations. Traps unless `bytes` is a whole number of floats and fits.
    public mutating func write(littleEndian bytes: ArraySlice<UInt8>, at offset: Int = 0) {
        let numberCount = bytes.count / 4
        precondition(bytes.count % 4 == 0 && offset >= 0 && numberCount <= count - offset)
        unsafe bytes.withUnsafeBytes { source in
            // In range: the counts were checked above.
            unsafe UnsafeMutableRawBufferPointer(start: base + offset, count: source.count)
                .copyMemory(from: source)
        }
        swapBytes(offset..<offset + numberCount)
    }

    /// Overwrites the start of the buffer with little-endian Float32s.
    public mutating func write(littleEndian bytes: [UInt8]) { write(littleEndian: bytes[...]) }

    /// Serializes the first `numberCount` elements of a buffer as little-endian Float32s.
    public func littleEndianBytes(numberCount: Int) -> [UInt8] {
        littleEndianBytes(of: 0..<numberCount)
    }

    /// Serializes a range of a buffer's elements as little-endian Float32s.
    public func littleEndianBytes(of numbers: Range<Int>) -> [UInt8] {
        precondition(numbers.lowerBound >= 0 && numbers.upperBound <= count)
        return unsafe [UInt8](unsafeUninitializedCapacity: numbers.count * 4) { target, written in
            // The capacity is four bytes per element.
            let raw = UnsafeMutableRawBufferPointer(target)
            for (slot, index) in numbers.enumerated() {
                unsafe raw.storeBytes(
                    of: self[index].bitPattern.littleEndian, toByteOffset: slot * 4,
                    as: UInt32.self)
            }
            written = numbers.count * 4
        }
    }

    /// Converts elements from little-endian to host order. A no-op on little-endian machines.
    private mutating func swapBytes(_ numbers: Range<Int>) {
        guard UInt16(1).littleEndian != 1 else { return }
        for index in numbers {
            self[index] = Float(bitPattern: UInt32(littleEndian: self[index].bitPattern))
        }
    }
}

/// The strided layout of an operand's rows in its buffer: row r starts at `offset + r * stride`.
public struct RowLayout: Sendable, Hashable {
    public let offset: Int
    public let stride: Int

    public init(offset: Int = 0, stride: Int) {
        precondition(offset >= 0 && stride >= 0)
        self.offset = offset
        self.stride = stride
    }

    /// Returns the strided buffer layout that starts `rowCount` rows later than this one.
    public func advanced(by rowCount: Int) -> RowLayout {
        RowLayout(offset: offset + rowCount * stride, stride: stride)
    }

    /// Traps unless `rowCount` rows of `width` elements fit in a buffer of `count` elements.
    func check(rowCount: Int, width: Int, within count: Int) {
        precondition(rowCount >= 0 && width >= 0 && (width <= stride || rowCount <= 1))
        precondition(rowCount == 0 || offset + (rowCount - 1) * stride + width <= count)
    }
}
