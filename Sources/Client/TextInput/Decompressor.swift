import CDecompress
import Tables

/// Decompresses a file of gzip or Zstandard while it is read.
@safe final class Decompressor {
    private let stream: OpaquePointer
    private let source: TableReader.Source
    private let name: String
    private var input: ArraySlice<UInt8> = []
    private var isAtEnd = false

    /// Whether a file starts with a frame, or with a skippable one as `pzstd` writes.
    static func isZstandard(_ magic: [UInt8]) -> Bool {
        magic == [0x28, 0xB5, 0x2F, 0xFD] || magic == [0x50, 0x2A, 0x4D, 0x18]
    }

    init(_ source: @escaping TableReader.Source, magic: [UInt8], name: String) throws(TableError) {
        let isZstandard = Self.isZstandard(magic)
        guard let stream = unsafe bored_decompressor_open(isZstandard) else {
            throw TableError(
                "\(name) is compressed. Decompress it, or install the package "
                    + (isZstandard ? "libzstd1." : "zlib1g."))
        }
        unsafe self.stream = stream
        (self.source, self.name) = (source, name)
    }

    deinit { unsafe bored_decompressor_close(stream) }

    func read() throws(TableError) -> [UInt8] {
        var output = [UInt8](repeating: 0, count: 1 << 18)
        while true {
            if input.isEmpty, !isAtEnd {
                input = try source()[...]
                isAtEnd = input.isEmpty
            }
            var used = UInt32(input.count)
            let capacity = UInt32(output.count)
            // Both buffers are passed with their sizes.
            let count = unsafe input.withUnsafeBufferPointer {
                unsafe bored_decompressor_run(stream, $0.baseAddress, &used, &output, capacity)
            }
            input = input.dropFirst(Int(used))
            if count > 0 { return Array(output[..<Int(count)]) }
            guard count < 0 || isAtEnd else { continue }
            guard count == 0, unsafe bored_decompressor_is_whole(stream) else {
                throw TableError("\(name) is compressed, and is damaged or cut off. Copy it again.")
            }
            return []
        }
    }
}
