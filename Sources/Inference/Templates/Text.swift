/// Python's string functions. Like Python, they work on Unicode scalars rather than on Swift's
/// grapheme clusters.
enum Text {
    /// A slice of a string's Unicode scalars.
    typealias Scalars = ArraySlice<Unicode.Scalar>

    static func scalars(_ text: String) -> [Unicode.Scalar] { Array(text.unicodeScalars) }

    static func string(_ scalars: some Sequence<Unicode.Scalar>) -> String {
        var view = String.UnicodeScalarView()
        view.append(contentsOf: scalars)
        return String(view)
    }

    /// Python's `split()` on whitespace, with at most `limit` splits.
    static func words(_ text: String, limit: Int = .max) throws(TemplateError) -> [String] {
        var words: [String] = []
        var rest = scalars(text)[...]
        while true {
            rest = rest.drop { isSpace($0) }
            guard !rest.isEmpty else { return words }
            if words.count == limit { return words + [string(trimmedRight(rest))] }
            try RenderBudget.check(elementCount: words.count + 1)
            let word = rest.prefix { !isSpace($0) }
            words.append(string(word))
            rest = rest.dropFirst(word.count)
        }
    }

    /// Python's `rsplit(None, limit)`: splits a string on whitespace, at most `limit` times,
    /// starting from the right.
    static func wordsFromRight(_ text: String, limit: Int) throws(TemplateError) -> [String] {
        var words: [String] = []
        var rest = scalars(text)[...]
        while true {
            rest = trimmedRight(rest)
            guard !rest.isEmpty else { return words.reversed() }
            if words.count == limit {
                return [string(rest.drop { isSpace($0) })] + words.reversed()
            }
            try RenderBudget.check(elementCount: words.count + 1)
            let word = rest.reversed().prefix { !isSpace($0) }
            words.append(string(word.reversed()))
            rest = rest.dropLast(word.count)
        }
    }

    static func lines(_ text: String, keepsEnds: Bool) throws(TemplateError) -> [String] {
        var lines: [String] = []
        var line: [Unicode.Scalar] = []
        let all = scalars(text)
        var index = 0
        while index < all.count {
            let scalar = all[index]
            index += 1
            switch scalar.value {
            case 0x0A...0x0D, 0x1C...0x1E, 0x85, 0x2028, 0x2029:
                var end = [scalar]
                if scalar == "\r", index < all.count, all[index] == "\n" {
                    end.append("\n")
                    index += 1
                }
                try RenderBudget.check(elementCount: lines.count + 1)
                lines.append(string(keepsEnds ? line + end : line))
                line = []
            default: line.append(scalar)
            }
        }
        return line.isEmpty ? lines : lines + [string(line)]
    }

    // MARK: trimming

    /// Python's definition of whitespace: the White_Space property plus ASCII's four separators.
    static func isSpace(_ scalar: Unicode.Scalar) -> Bool {
        // The Unicode table is slow, and most text is ASCII.
        scalar.isASCII
            ? (0x09...0x0D).contains(scalar.value) || (0x1C...0x20).contains(scalar.value)
            : scalar.properties.isWhitespace
    }

    private static func trimmedRight(_ part: Scalars) -> Scalars {
        var part = part
        while let last = part.last, isSpace(last) { part.removeLast() }
        return part
    }

    /// Python's `strip`, which removes these characters, or whitespace by default, from the ends.
    static func stripped(
        _ text: String, _ characters: String? = nil, left: Bool = true, right: Bool = true
    ) -> String {
        let set = characters.map { Set($0.unicodeScalars) }
        func isStripped(_ scalar: Unicode.Scalar) -> Bool {
            set?.contains(scalar) ?? isSpace(scalar)
        }
        var part = text.unicodeScalars[...]
        if left { part = part.drop(while: isStripped) }
        while right, let last = part.last, isStripped(last) { part.removeLast() }
        return String(part)
    }

    // MARK: case

    private static func isASCII(_ text: String) -> Bool { text.utf8.allSatisfy { $0 < 0x80 } }

    static func upper(_ text: String) -> String {
        if isASCII(text) {
            let bytes = text.utf8.map { (97...122).contains($0) ? $0 - 32 : $0 }
            return String(decoding: bytes, as: UTF8.self)
        }
        return string(
            text.unicodeScalars.flatMap { Array($0.properties.uppercaseMapping.unicodeScalars) })
    }

    /// Lowercases a string, including the one context-sensitive rule: the final sigma.
    static func lower(_ text: String) -> String {
        if isASCII(text) {
            let bytes = text.utf8.map { (65...90).contains($0) ? $0 + 32 : $0 }
            return String(decoding: bytes, as: UTF8.self)
        }
        let all = scalars(text)
        var result: [Unicode.Scalar] = []
        for (index, scalar) in all.enumerated() {
            if scalar == "\u{3A3}" {
                let before = all[..<index].last { !$0.properties.isCaseIgnorable }
                let after = all[(index + 1)...].first { !$0.properties.isCaseIgnorable }
                let isFinal =
                    before?.properties.isCased == true && after?.properties.isCased != true
                result.append(isFinal ? "\u{3C2}" : "\u{3C3}")
            } else {
                result += Array(scalar.properties.lowercaseMapping.unicodeScalars)
            }
        }
        return string(result)
    }

    static func capitalized(_ text: String) -> String {
        guard let first = text.unicodeScalars.first else { return "" }
        let rest = lower(text).unicodeScalars.dropFirst(
            first.properties.lowercaseMapping.unicodeScalars.count)
        return first.properties.titlecaseMapping + string(rest)
    }

    /// Python's `str.title`, which capitalizes each letter that does not follow another letter.
    static func titled(_ text: String) -> String {
        // Use an array, because appending several scalars to a string's view scans its whole
        // contents.
        var result: [Unicode.Scalar] = []
        var isInWord = false
        for scalar in text.unicodeScalars {
            let mapping =
                isInWord ? scalar.properties.lowercaseMapping : scalar.properties.titlecaseMapping
            result += mapping.unicodeScalars
            isInWord = scalar.properties.isCased
        }
        return string(result)
    }

    static func swapped(_ text: String) -> String {
        text.unicodeScalars.map { scalar in
            scalar.properties.isUppercase
                ? scalar.properties.lowercaseMapping : scalar.properties.uppercaseMapping
        }.joined()
    }

    // MARK: width

    static func padded(
        _ text: String, to width: Int, with fill: Unicode.Scalar = " ", left: Int, of parts: Int
    ) -> String {
        let count = text.unicodeScalars.count
        guard width > count else { return text }
        let missing = width - count
        let before = missing * left / parts
        let pad = { (count: Int) in string(repeatElement(fill, count: count)) }
        return pad(before) + text + pad(missing - before)
    }
}

// MARK: searching

/// String searching, splitting and replacing in linear time, for Python's string methods in
/// templates.
extension Text {
    /// Calls `body` with the offset of each non-overlapping match of `part` in `text`, from left to
    /// right, until it returns false (Knuth, Morris and Pratt 1977). `part` must not be empty.
    private static func forEachMatch(
        of part: [UInt8], in text: [UInt8], _ body: (Int) throws(TemplateError) -> Bool
    ) throws(TemplateError) {
        // For each prefix, the length of its longest proper prefix that is also a suffix of it.
        var borders = [Int32](repeating: 0, count: part.count)
        var length = 0
        for index in part.indices.dropFirst() {
            while length > 0, part[index] != part[length] { length = Int(borders[length - 1]) }
            if part[index] == part[length] { length += 1 }
            borders[index] = Int32(length)
        }
        length = 0
        for (index, byte) in text.enumerated() {
            while length > 0, byte != part[length] { length = Int(borders[length - 1]) }
            if byte == part[length] { length += 1 }
            guard length == part.count else { continue }
            length = 0
            guard try body(index + 1 - part.count) else { return }
        }
    }

    static func contains(_ part: String, in text: String) throws(TemplateError) -> Bool {
        if part.isEmpty { return true }
        return try count(of: part, in: text, limit: 1) > 0
    }

    /// Counts the non-overlapping occurrences of `part` in `text`, up to `limit`. `part` must not
    /// be empty.
    static func count(
        of part: String, in text: String, limit: Int = .max
    ) throws(TemplateError) -> Int {
        guard limit > 0, part.utf8.count <= text.utf8.count else { return 0 }
        var count = 0
        try forEachMatch(of: Array(part.utf8), in: Array(text.utf8)) { _ in
            count += 1
            return count < limit
        }
        return count
    }

    /// Python's `split(separator)`, with at most `limit` splits.
    static func split(
        _ text: String, by separator: String, limit: Int = .max
    ) throws(TemplateError) -> [String] {
        guard limit > 0, separator.utf8.count <= text.utf8.count else { return [text] }
        let (bytes, mark) = (Array(text.utf8), Array(separator.utf8))
        var parts: [String] = []
        var start = 0
        try forEachMatch(of: mark, in: bytes) { position throws(TemplateError) in
            try RenderBudget.check(elementCount: parts.count + 2)
            parts.append(String(decoding: bytes[start..<position], as: UTF8.self))
            start = position + mark.count
            return parts.count < limit
        }
        return parts + [String(decoding: bytes[start...], as: UTF8.self)]
    }

    /// Python's `rsplit(separator, limit)`: splits a string at most `limit` times, starting from
    /// the right.
    static func splitFromRight(
        _ text: String, by separator: String, limit: Int
    ) throws(TemplateError) -> [String] {
        let parts = try split(text, by: separator)
        guard parts.count - 1 > limit else { return parts }
        let head = parts.dropLast(limit).joined(separator: separator)
        return [head] + parts.suffix(limit)
    }

    static func replaced(
        _ text: String, _ old: String, by new: String, limit: Int = .max
    ) throws(TemplateError) -> String {
        let matchCount =
            try old.isEmpty
            ? min(text.unicodeScalars.count + 1, limit) : count(of: old, in: text, limit: limit)
        guard matchCount > 0 else { return text }
        let (growth, isOver) = (new.utf8.count - old.utf8.count)
            .multipliedReportingOverflow(by: matchCount)
        try RenderBudget.check(byteCount: isOver ? .max : text.utf8.count + growth)
        if old.isEmpty { return interspersed(text, with: new, matchCount) }
        let (bytes, mark) = (Array(text.utf8), Array(old.utf8))
        var result: [UInt8] = []
        result.reserveCapacity(bytes.count + growth)
        var (start, count) = (0, 0)
        try forEachMatch(of: mark, in: bytes) { position in
            result += bytes[start..<position]
            result += new.utf8
            start = position + mark.count
            count += 1
            return count < matchCount
        }
        return String(decoding: result + bytes[start...], as: UTF8.self)
    }

    /// Python's `replace` with an empty search string: inserts `new` before each character and at
    /// the end, at most `matchCount` times.
    private static func interspersed(_ text: String, with new: String, _ matchCount: Int) -> String
    {
        var result = ""
        var count = 0
        for scalar in text.unicodeScalars {
            if count < matchCount { result += new }
            count += 1
            result.unicodeScalars.append(scalar)
        }
        return count < matchCount ? result + new : result
    }
}
