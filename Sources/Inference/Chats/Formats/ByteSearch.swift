extension [UInt8] {
    /// The number of trailing bytes that a streaming parser must hold back because they may begin
    /// the delimiter `text`: the longest suffix that is a proper prefix of it.
    func heldCount(of text: [UInt8]) -> Int {
        for length in stride(from: Swift.min(count, text.count - 1), to: 0, by: -1)
        where suffix(length).elementsEqual(text.prefix(length)) {
            return length
        }
        return 0
    }
}

extension RandomAccessCollection<UInt8> where Index == Int {
    /// The range of the first occurrence of the byte sequence `part`, or nil if there is none.
    func firstRange(of part: [UInt8]) -> Range<Int>? {
        guard let first = part.first, count >= part.count else { return nil }
        for index in startIndex...(endIndex - part.count) where self[index] == first {
            let end = index + part.count
            if self[index..<end].elementsEqual(part) { return index..<end }
        }
        return nil
    }
}
