/// Finds the lines in UTF-8 text. These loops are here for the modules that are not optimized.
public enum ByteLines {
    /// The index of the first newline, if there is one.
    public static func firstEnd(in bytes: [UInt8]) -> Int? {
        bytes.firstIndex(of: UInt8(ascii: "\n"))
    }

    /// The lines that are not empty, without their newlines.
    public static func split(_ bytes: [UInt8]) -> [ArraySlice<UInt8>] {
        bytes.split(separator: UInt8(ascii: "\n"))
    }

    static func trimmed(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 || byte == 0x0D }
        let line = line.drop(while: isSpace)
        return line[..<(line.lastIndex { !isSpace($0) }.map { $0 + 1 } ?? line.startIndex)]
    }
}
