/// Immutable bytes together with their owner: an array, or a file that the caller has mapped.
///
/// Every access is bounds-checked, with offsets relative to the region's start. An out-of-range
/// access is a programming error and traps, so parsers check sizes against `byteCount` first.
@safe
public struct Region: Sendable {
    /// The memory that holds a model file's bytes: an array, or an external mapping and its owner.
    private enum Storage: Sendable {
        case array([UInt8])
        // Stores an address because pointers are not Sendable. The owner keeps the bytes alive and
        // unchanged.
        case foreign(owner: any AnyObject & Sendable, address: UInt)
    }

    private let storage: Storage
    public let byteCount: Int

    public init(_ bytes: [UInt8]) {
        storage = .array(bytes)
        byteCount = bytes.count
    }

    /// Wraps externally owned bytes, which must neither move nor change while `owner` lives.
    @unsafe
    public init(owner: any AnyObject & Sendable, bytes: UnsafeRawBufferPointer) {
        byteCount = bytes.count
        if let base = bytes.baseAddress {
            storage = .foreign(owner: owner, address: UInt(bitPattern: base))
        } else {
            storage = .array([])
        }
    }

    /// Calls `body` with a range of the file's bytes, without copying them. The pointer must not
    /// escape.
    public func withUnsafeBytes<Result>(
        in range: Range<Int>, _ body: (UnsafeRawBufferPointer) -> Result
    ) -> Result {
        precondition(range.lowerBound >= 0 && range.upperBound <= byteCount)
        switch storage {
        case .array(let array):
            return unsafe array.withUnsafeBytes { all in
                // The range was checked above.
                unsafe body(UnsafeRawBufferPointer(rebasing: all[range]))
            }
        case .foreign(let owner, let address):
            // The initializer's caller guaranteed that the owner keeps these bytes alive.
            defer { withExtendedLifetime(owner) {} }
            let base = unsafe UnsafeRawPointer(bitPattern: address)
            let all = unsafe UnsafeRawBufferPointer(start: base, count: byteCount)
            return unsafe body(UnsafeRawBufferPointer(rebasing: all[range]))
        }
    }

    /// Returns a copy of a range of the file's bytes.
    public func bytes(in range: Range<Int>) -> [UInt8] {
        unsafe withUnsafeBytes(in: range) { bytes in unsafe Array(bytes) }
    }

    /// Appends a range of the file's bytes to an array.
    public func append(bytesIn range: Range<Int>, to bytes: inout [UInt8]) {
        unsafe withUnsafeBytes(in: range) { own in unsafe bytes.append(contentsOf: own) }
    }

    /// A copy of the file's entire contents.
    public var bytes: [UInt8] { bytes(in: 0..<byteCount) }

    /// Reads the little-endian integer at a byte offset in the file. The offset needs no alignment.
    public func integer<Value: FixedWidthInteger>(_ type: Value.Type, at offset: Int) -> Value {
        let range = offset..<offset + MemoryLayout<Value>.size
        return unsafe withUnsafeBytes(in: range) { bytes in
            // Integers have no invalid bit patterns.
            Value(littleEndian: unsafe bytes.loadUnaligned(as: Value.self))
        }
    }
}
