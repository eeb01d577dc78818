public import JSON

extension JSONValue {
    /// Parses JSON from an API client, reading each escape of an unpaired UTF-16 surrogate as
    /// U+FFFD.
    ///
    /// JavaScript and Python write such an escape for a text that was cut in the middle of an
    /// emoji. It stays in a chat's history, so rejecting it would fail every later request too.
    public init(parsingRequest bytes: [UInt8]) throws(JSONError) {
        do {
            try self.init(parsing: bytes)
        } catch {
            guard let repaired = replacingLoneSurrogates(in: bytes) else { throw error }
            try self.init(parsing: repaired)
        }
    }
}

/// Replaces the escapes of unpaired surrogates in a JSON document with `\ufffd`, which has the same
/// length, so that the offsets of syntax errors stay right. Returns nil if there are none.
private func replacingLoneSurrogates(in bytes: [UInt8]) -> [UInt8]? {
    let replacement = Array(#"\ufffd"#.utf8)
    var repaired: [UInt8]?
    var index = 0
    while let start = bytes[min(index, bytes.count)...].firstIndex(of: UInt8(ascii: "\\")) {
        // Step over the escaped character too, since it may be another backslash.
        index = start + 2
        guard let unit = escapedUnit(in: bytes, at: start), UTF16.isSurrogate(unit) else {
            continue
        }
        index = start + replacement.count
        if UTF16.isLeadSurrogate(unit), let next = escapedUnit(in: bytes, at: index),
            UTF16.isTrailSurrogate(next)
        {
            index += replacement.count
        } else {
            if repaired == nil { repaired = bytes }
            repaired?.replaceSubrange(start..<index, with: replacement)
        }
    }
    return repaired
}

/// The UTF-16 code unit of the JSON escape `\uXXXX` at `start`, or nil if there is no such escape.
private func escapedUnit(in bytes: [UInt8], at start: Int) -> UInt16? {
    guard start + 6 <= bytes.count, bytes[start...].starts(with: #"\u"#.utf8) else { return nil }
    return UInt16(String(decoding: bytes[(start + 2)..<(start + 6)], as: UTF8.self), radix: 16)
}
