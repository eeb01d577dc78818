import Tables

/// Searches that compare bytes. Comparing characters would miss a text before a combining mark.
extension String {
    /// What follows the first occurrence of a short text, or nil if there is none.
    func after(_ part: String) -> String? {
        let (bytes, part) = (Array(utf8), Array(part.utf8))
        guard let first = part.first else { return self }
        var index = 0
        while let found = bytes[index...].firstIndex(of: first) {
            if bytes[found...].starts(with: part) {
                return String(decoding: bytes[(found + part.count)...], as: UTF8.self)
            }
            index = found + 1
        }
        return nil
    }

    func holds(_ part: String) -> Bool { after(part) != nil }

    /// What follows a prefix, or nil if the text does not start with it.
    func after(prefix: String) -> String? {
        guard utf8.starts(with: prefix.utf8) else { return nil }
        return String(decoding: utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
    }

    var isBlank: Bool { utf8.allSatisfy(isSpace) }
}
