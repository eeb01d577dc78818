extension Tokenizer {
    /// Numbers the tokens in order, so that those which differ only in case, accents, Unicode form
    /// or whitespace share a number. Engram hashes n-grams by these numbers.
    public func spellingClasses() throws(TokenizerError) -> [Int] {
        let folding = try Normalizer([.compatiblyComposed, .decomposed, .withoutMarks, .lowercased])
        let trimming = try Normalizer([.trimmed(left: true, right: true)])
        let alphabet = ByteToUnicode()
        var classes: [[UInt8]: Int] = [:]
        return model.tokens.indices.map { id in
            let text = text(of: id)
            var budget = PatternBudget(byteCount: text.utf8.count)
            var key: [UInt8] = []
            if text.unicodeScalars.contains("\u{FFFD}") {
                // A part of a character counts as its spelling in a byte-level vocabulary.
                key = alphabet.encode(model.tokens[id][...])
            } else {
                for byte in folding.normalized(Array(text.utf8)[...], budget: &budget) {
                    let own = "\t\r\n".utf8.contains(byte) ? UInt8(ascii: " ") : byte
                    if own != UInt8(ascii: " ") || key.last != own { key.append(own) }
                }
                if key != [UInt8(ascii: " ")] {
                    key = trimming.normalized(key[...], budget: &budget)
                }
                if key.isEmpty { key = Array(text.utf8) }
            }
            if let known = classes[key] { return known }
            classes[key] = classes.count
            return classes.count - 1
        }
    }
}
