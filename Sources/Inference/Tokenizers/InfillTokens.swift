/// A vocabulary's tokens for fill-in-the-middle (Bavarian et al. 2022), found by their names.
public struct InfillTokens: Sendable {
    public let prefix: Int
    public let suffix: Int
    /// Nil for Codestral, which reads the suffix first and then continues the prefix.
    public let middle: Int?
    /// The tokens before the name of a repository and of each of its files.
    public let repository: Int?
    public let file: Int?
    /// All tokens that structure or end a document. Any of them ends the middle.
    public let all: [Int]

    private static let otherNames = [
        "[PREFIX]", "[SUFFIX]", "[MIDDLE]", "▁<EOT>", "<EOT>", "<|EOT|>", "<|endoftext|>",
        "<|end_of_text|>", "<|file_separator|>", "<file_sep>", "<repo_name>", "<filename>",
        "<|filename|>", "<|reponame|>",
    ]

    /// Returns nil if the vocabulary has no such tokens.
    public init?(_ model: TokenizerModel) {
        let roles = SpecialNames.fillings.map(\.names)
        let names = Set(roles.joined() + Self.otherNames)
        var ids: [String: Int] = [:]
        // Some files of Code Llama have them as normal tokens.
        for (id, token) in model.tokens.enumerated()
        where token.last == UInt8(ascii: ">") || model.isSpecial(id) {
            let name = String(decoding: token, as: UTF8.self)
            if names.contains(name) { ids[name] = id }
        }
        let found = roles.map { $0.compactMap { ids[$0] }.first }
        if let first = found[0], let second = found[1], let third = found[2] {
            (prefix, suffix, middle) = (first, second, third)
        } else if let first = ids["[PREFIX]"], let second = ids["[SUFFIX]"] {
            (prefix, suffix, middle) = (first, second, nil)
        } else {
            return nil
        }
        (repository, file, all) = (found[4], found[5], ids.values.sorted())
    }
}
