public import Chats
import JSON
import Tokenizers
import Wire

extension TextModel {
    /// Tokenizes a fill-in-the-middle prompt. Beyond `limit` tokens, the oldest snippets go first,
    /// and then the text farthest from the gap.
    public func ids(
        of infill: Infill, limit: Int = .max
    ) throws(InvalidRequest) -> (ids: [Int], isShortened: Bool) {
        guard let tokens = infillTokens else { throw .noInfill(model: manifest.name) }
        func encode(_ text: String) -> [Int] {
            let mark = Self.mark(for: [.string(text)])
            return tokenizer.encode(
                tokenizer.separated(text, by: mark, including: tokens.all), addSpecial: false,
                parseSpecial: false, without: mark)
        }
        // The default names and the separator are llama.cpp's, so that completions match.
        func heading(_ token: Int?, _ name: String) -> [Int]? {
            infill.snippets == nil ? nil : token.map { [$0] + encode(name + "\n") }
        }
        let start = tokenizer.model.prefixIDs + (heading(tokens.repository, "myproject") ?? [])
        let file = heading(tokens.file, "filename") ?? []
        // SentencePiece adds a space before a text, which would change the suffix's indentation.
        // A private-use character takes it instead, and merges with nothing.
        let lead = tokenizer.model.dropsFirstSpace ? "\u{10FFFD}" : ""
        var suffix = Array(encode(lead + infill.suffix).dropFirst(encode(lead).count))
        var prefix = encode(infill.prefix)
        var room = max(0, limit - start.count - file.count - 3)
        let isShortened = prefix.count + suffix.count > room
        suffix = Array(suffix.prefix(max(room / 4, room - prefix.count)))
        prefix = prefix.suffix(room - suffix.count)
        room -= prefix.count + suffix.count
        var snippets: [[Int]] = []
        for snippet in infill.snippets?.reversed() ?? [] where room >= 0 {
            let head = heading(tokens.file, snippet.path) ?? encode("\n\n--- snippet ---\n\n")
            let ids = head + encode(snippet.text)
            room -= ids.count
            if room >= 0 { snippets.append(ids) }
        }
        let (before, after) = ([tokens.prefix] + prefix, [tokens.suffix] + suffix)
        var parts = [start] + snippets.reversed()
        parts += tokens.middle.map { [file, before, after, [$0]] } ?? [file, after, before]
        return (Array(parts.joined()), isShortened || room < 0)
    }
}
