import Primitives

/// llama.cpp's pre-tokenizers, looked up by their GGUF name (`tokenizer.ggml.pre`).
struct PreTokenizerPatterns {
    var splittings: [Splitting]
    var ignoresMerges = false
    var addsBegin = false

    /// Looks up a pre-tokenizer by its name in GGUF metadata. Returns nil if the name is unknown.
    init?(named name: String, architecture: String) {
        let letters: Letters =
            name == "kimi-k2"
            ? .withoutHan : ["llama", "phi3"].contains(architecture) ? .withASCIICase : .withCase
        guard let patterns = Self.patterns(of: name, letters) else { return nil }
        splittings = patterns.map { .isolating($0) }
        ignoresMerges =
            Self.llama3Names.contains(name)
            || [
                "youtu", "tekken", "pixtral", "tekken-num3", "glm4", "glm5", "minicpm5", "inkling2",
                "granite-embed-multi-97m",
            ]
            .contains(name)
        addsBegin =
            Self.llama3Names.contains(name)
            || ["tekken", "pixtral", "tekken-num3", "chameleon"].contains(name)
    }

    /// GPT-2's original regular expression for splitting text into words (Radford et al. 2019,
    /// `encoder.py`).
    static let gpt2 =
        #"'s|'t|'re|'ve|'m|'ll|'d| ?\p{L}+| ?\p{N}+| ?[^\s\p{L}\p{N}]+|\s+(?!\S)|\s+"#

    private static let contractions =
        "(?:'[sS]|'[tT]|'[rR][eE]|'[vV][eE]|'[mM]|'[lL][lL]|'[dD])"
    private static let spaces = #"\s*[\r\n]+|\s+(?!\S)|\s+"#
    /// ASCII punctuation and symbols, for use inside a regular expression's character class.
    private static let signs = ##"!"#$%&'()*+,\-./:;<=>?@\[\\\]^_`{|}~"##

    private static let llama3 = modern(digits: #"\p{N}{1,3}"#)
    static let qwen2 = modern(digits: #"\p{N}"#)

    private static func modern(digits: String) -> String {
        contractions + #"|[^\r\n\p{L}\p{N}]?\p{L}+|"# + digits
            + #"| ?[^\s\p{L}\p{N}]+[\r\n]*|"# + spaces
    }

    private static let deepSeek3 = [
        #"\p{N}{1,3}"#, "[一-龥぀-ゟ゠-ヿ]+",
        "[\(signs)][A-Za-z]+|[^\\r\\n\\p{L}\\p{P}\\p{S}]?[\\p{L}\\p{M}]+"
            + #"| ?[\p{P}\p{S}]+[\r\n]*|"# + spaces,
    ]

    private static let deepSeekLetters =
        #"\s?"# + "[A-Za-zµÀ-ÖØ-öø-ƺƼ-ƿǄ-ʓʕ-ʯͰ-ͳͶͷͻ-ͽͿΆΈ-ΊΌΎ-ΡΣ-ϵϷ-ҁҊ-ԯԱ-ՖႠ-ჅᎠ-Ᏽᏸ-ᏽᲐ-ᲺᲽ-Ჿᴀ-ᴫᵫ-ᵷᵹ-ᶚ"
        + "Ḁ-ἕἘ-Ἕἠ-ὅὈ-Ὅὐ-ὗὙὛὝὟ-\u{1F7D}ᾀ-ᾴᾶ-ᾼ\u{1FBE}ῂ-ῄῆ-ῌῐ-\u{1FD3}ῖ-\u{1FDB}ῠ-Ῥῲ-ῴῶ-ῼℂℇℊ-ℓℕℙ"
        + "-ℝℤ\u{2126}ℨ\u{212A}-ℭℯ-ℴℹℼ-ℿⅅ-ⅉⅎↃↄⰀ-ⱻⱾ-ⳤⳫ-ⳮⳲⳳꙀ-ꙭꚀ-ꚛꜢ-ꝯꝱ-ꞇꞋ-ꞎꭰ-ꮿﬀ-ﬆﬓ-ﬗＡ-Ｚａ-ｚ𐐀-𐑏𐒰-𐓓𐓘-"
        + "𐓻𐲀-𐲲𐳀-𐳲𑢠-𑣟𞤀-𞥃]+"

    /// The definition of uppercase and lowercase for pre-tokenizer patterns that split words at a
    /// change of case.
    private enum Letters {
        case withCase
        /// A rule for splitting words at case changes in which only ASCII letters have case, and
        /// other letters count as both. llama.cpp splits this way, and so do stored tokenizers of
        /// Mistral Nemo and Phi 4 mini.
        case withASCIICase
        /// A rule for splitting words at case changes that uses Unicode case, except that Han
        /// characters form separate words.
        case withoutHan

        var upper: String {
            switch self {
            case .withCase: #"[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]"#
            case .withASCIICase: #"(?:(?=[\p{L}\p{M}])[^a-z])"#
            case .withoutHan: #"(?:(?!\p{sc:Han})[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}])"#
            }
        }

        var lower: String {
            switch self {
            case .withCase: #"[\p{Ll}\p{Lm}\p{Lo}\p{M}]"#
            case .withASCIICase: #"(?:(?=[\p{L}\p{M}])[^A-Z])"#
            case .withoutHan: #"(?:(?!\p{sc:Han})[\p{Ll}\p{Lm}\p{Lo}\p{M}])"#
            }
        }
    }

    /// The part of a pre-tokenizer pattern that matches a word of uppercase letters followed by
    /// lowercase ones. Combining marks belong to the preceding letter.
    private static func cased(_ letters: Letters, end: String = "") -> String {
        let (upper, lower) = (letters.upper, letters.lower)
        return #"[^\r\n\p{L}\p{N}]?"# + "\(upper)*\(lower)+\(end)|"
            + #"[^\r\n\p{L}\p{N}]?"# + "\(upper)+\(lower)*\(end)|"
    }

    /// GPT-4o's regular expression for splitting text into words. Its variants differ in what may
    /// follow a run of punctuation.
    private static func gpt4o(_ letters: Letters, behindSigns: String = #"[\r\n/]*"#) -> String {
        cased(letters, end: contractions + "?") + #"\p{N}{1,3}| ?[^\s\p{L}\p{N}]+"# + behindSigns
            + "|" + spaces
    }

    private static func tekken(_ letters: Letters, digits: String) -> String {
        cased(letters) + digits + #"| ?[^\s\p{L}\p{N}]+[\r\n/]*|"# + spaces
    }

    /// A pre-tokenizer pattern that splits a number into groups of three digits, counted from the
    /// right.
    private static let thousands = #"\p{N}{1,3}(?=(?:\p{N}{3})*(?!\p{N}))"#

    private static let llama3Names = [
        "llama-bpe", "llama3", "llama-v3", "falcon3", "falcon-h1", "midm-2.0", "lfm2",
        "jina-v5-nano",
    ]

    private static func patterns(of name: String, _ letters: Letters) -> [String]? {
        if llama3Names.contains(name) { return [llama3] }
        return switch name {
        case "gpt-2", "phi-2", "mpt", "olmo", "jais", "trillion", "granite-docling", "gigachat",
            "a.x-4.0", "mellum", "exaone4", "modern-bert", "jina-es", "jina-de", "jina-v2-es",
            "jina-v2-de", "jina-v1-en", "jina-v2-code", "roberta-bpe":
            [gpt2]
        case "dbrx", "smaug-bpe", "chatglm-bpe", "glm4", "glm5": [llama3]
        case "qwen2", "deepseek-r1-qwen", "kormo", "f2llmv2", "stablelm2", "hunyuan", "megrez",
            "solar-open", "grok-2", "domyn-edge":
            [qwen2]
        case "qwen35":
            [
                contractions + #"|[^\r\n\p{L}\p{N}]?[\p{L}\p{M}]+|\p{N}"#
                    + #"| ?[^\s\p{L}\p{M}\p{N}]+[\r\n]*|"# + spaces
            ]
        case "smollm", "starcoder", "refact", "command-r", "codeshell", "exaone", "minerva-7b",
            "mellum2":
            [#"\p{N}"#, gpt2]
        case "falcon": [#"[\p{P}\$\+<=>\^~\|`]+"#, gpt2, "[0-9][0-9][0-9]"]
        case "default": [#"[\p{P}\$\+<=>\^~\|]+"#, gpt2, #"\p{N}+"#, "[0-9][0-9][0-9]"]
        case "deepseek-llm":
            [
                #"[\r\n]"#, deepSeekLetters, #"\s?[!-/:-~！-／：-～‘-‟　-。]+"#, #"\s+$"#,
                #"[一-龥ࠀ-一가-\x{D7FF}]+"#, #"\p{N}+"#,
            ]
        case "deepseek-coder":
            [
                #"[\r\n]"#, #"\s?\p{L}+"#, #"\s?\p{P}+"#, #"[一-龥ࠀ-一가-\x{D7FF}]+"#, #"\p{N}"#,
            ]
        case "deepseek-v3", "hunyuan-dense", "joyai-llm", "hy_v4": deepSeek3
        case "minicpm5": [#"\p{N}{1,3}"#, modern(digits: #"\p{N}+"#)]
        case "tekken", "pixtral": [tekken(letters, digits: #"\p{N}"#)]
        case "tekken-num3": [tekken(letters, digits: thousands)]
        case "gpt-4o", "llama4", "kanana2", "talkie", "minimax-m2", "granite-embed-multi-97m",
            "inkling2":
            [gpt4o(letters)]
        case "tiny_aya", "cohere2moe": [#"\p{Nd}{1,3}(?=(?:\p{Nd}{3})*\b)"#, gpt4o(letters)]
        case "kimi-k2": [#"\p{sc:Han}+|"# + gpt4o(letters, behindSigns: #"[\r\n]*"#)]
        case "poro-chat", "bloom", "gpt3-finnish": [blooms]
        case "viking": [blooms, #"\p{N}"#]
        case "seed-coder":
            [
                contractions + #"|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}| ?[^\s\p{L}\p{N}\r\n]+|"# + spaces
            ]
        case "bailingmoe", "bailingmoe2", "llada-moe":
            [
                #"'(?:[sSdDmMtT]|[lL][lL]|[vV][eE]|[rR][eE])|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}"#
                    + #"| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]|\s+(?!\S)|\s+"#
            ]
        case "exaone-moe":
            [
                contractions + #"|[^\r\n\p{L}\p{N}]?(?:\p{L}\p{M}*(?: \p{L}\p{M}*)*)+|\p{N}"#
                    + #"| ?[^\s\p{L}\p{N}]+[\r\n/]?|\s*[\r\n]|\s+(?!\S)|\s+"#
            ]
        case "laguna": [#"[^\n]+|[\n]+"#, qwen2]
        default: nil
        }
    }

    private static let blooms = #" ?[^(\s|.,!?…。，、।۔،)]+"#

    /// Some supported GGUF pre-tokenizer names, listed in the error message for an unknown one.
    static let names = [
        "default", "gpt-2", "llama-bpe", "qwen2", "qwen35", "smollm", "starcoder", "refact",
        "command-r", "falcon", "deepseek-llm", "deepseek-coder", "deepseek-v3", "tekken", "gpt-4o",
        "stablelm2", "olmo", "dbrx", "chatglm-bpe", "glm4", "bloom", "exaone", "hunyuan",
        "kimi-k2", "minimax-m2", "laguna",
    ]
}

/// Translates the tokenizers library's regular expressions (Oniguruma, Ruby syntax) to PCRE2.
///
/// Most patterns mean the same in both. They differ in whitespace and word characters, POSIX
/// classes, scripts (PCRE2 includes script extensions), `^` and `$` (Oniguruma matches them on
/// every line), and nested classes with `&&`.
struct PatternDialect {
    private let pattern: [Unicode.Scalar]
    private var index = 0
    private var seesLines = false
    private var depth = 0

    /// Translates a tokenizer's regular expression from Oniguruma to PCRE2 syntax. Returns nil if
    /// it is too long or can't be translated.
    static func translated(_ pattern: String) -> String? {
        guard pattern.utf8.count <= Limits.tokenByteCount else { return nil }
        var dialect = PatternDialect(pattern: Array(pattern.unicodeScalars))
        guard let result = dialect.expression() else { return nil }
        return dialect.seesLines ? "(?m)" + result : result
    }

    /// Escapes `text` so that it matches literally in a regular expression.
    static func quoted(_ text: String) -> String {
        var result = ""
        for character in text.unicodeScalars {
            let isPlain =
                !character.isASCII || character.properties.isAlphabetic
                || ("0"..."9").contains(character) || character.value < 0x20
            if !isPlain { result += "\\" }
            result.unicodeScalars.append(character)
        }
        return result
    }

    private init(pattern: [Unicode.Scalar]) { self.pattern = pattern }

    // MARK: expressions

    private mutating func expression() -> String? {
        // Each part is an atom that a quantifier can follow: a character, a class or a group.
        var parts: [String] = []
        var groups: [Int] = []
        while let character = next() {
            switch character {
            case "\\":
                guard let escape = escape() else { return nil }
                parts.append(escape.outside)
            case "[":
                guard let members = members() else { return nil }
                parts.append(members)
            case "(":
                groups.append(parts.count)
                parts.append(skip("?") ? "(?" + flags() : "(")
            case ")":
                let start = groups.popLast() ?? parts.count
                let group = parts[start...].joined() + ")"
                parts.replaceSubrange(start..., with: [group])
            case "{":
                let quantifier = quantifier()
                // `{2,3}+` is possessive in PCRE2, but a repeated repetition in Oniguruma.
                if quantifier != "{", skip("+"), let counted = parts.popLast() {
                    parts.append("(?:" + counted + quantifier + ")+")
                } else {
                    parts.append(quantifier)
                }
            default:
                if character == "^" || character == "$" { seesLines = true }
                parts.append(String(Character(character)))
            }
        }
        return parts.joined()
    }

    /// Translates a regular expression quantifier such as `{2,3}` to PCRE2, starting after its `{`.
    /// Returns just the brace if it is a literal.
    private mutating func quantifier() -> String {
        let rest = pattern[index...].prefix(12)
        guard let end = rest.firstIndex(of: "}") else { return "{" }
        let inside = rest[..<end]
        let isCount = inside.allSatisfy { ("0"..."9").contains($0) || $0 == "," }
        let commaCount = inside.count { $0 == "," }
        guard isCount, commaCount <= 1, inside.count > commaCount else { return "{" }
        index = end + 1
        return "{" + (inside.first == "," ? "0" : "") + text(inside) + "}"
    }

    /// Translates a regular expression group's inline flags from Ruby to PCRE2 syntax. The flag
    /// that lets `.` match newlines is `m` in Ruby and `s` in PCRE2.
    private mutating func flags() -> String {
        var result = ""
        while let letter = ["i", "m", "x", "-"].first(where: { skip($0) }) {
            result += letter == "m" ? "s" : letter
        }
        return result
    }

    private mutating func next() -> Unicode.Scalar? {
        guard index < pattern.count else { return nil }
        defer { index += 1 }
        return pattern[index]
    }

    private mutating func skip(_ text: String) -> Bool {
        guard pattern[index...].starts(with: text.unicodeScalars) else { return false }
        index += text.unicodeScalars.count
        return true
    }

    // MARK: classes

    /// Translates an Oniguruma character class, starting after its `[`, to a PCRE2 expression that
    /// matches one character.
    private mutating func members() -> String? {
        depth += 1
        defer { depth -= 1 }
        guard depth <= 16 else { return nil }
        let isNegated = skip("^")
        // The operands of `&&`. Each is a list of members, or of alternatives.
        var parts: [String] = []
        var (items, choices) = (skip("]") ? "\\]" : "", [String]())
        func part() -> String {
            let all = (items.isEmpty ? [] : ["[\(items)]"]) + choices
            return all.count == 1 ? all[0] : "(?:" + all.joined(separator: "|") + ")"
        }
        while !skip("]") {
            if skip("&&") {
                guard !items.isEmpty || !choices.isEmpty else { return nil }
                parts.append(part())
                (items, choices) = ("", [])
            } else if skip("[:") {
                guard let found = named() else { return nil }
                items += found.isNegated ? "" : found.items
                if found.isNegated { choices.append("[^\(found.items)]") }
            } else if skip("[") {
                guard let inner = members() else { return nil }
                choices.append(inner)
            } else if skip("\\") {
                guard let escape = escape() else { return nil }
                items += escape.items
                if let others = escape.others { choices.append("[^\(others)]") }
            } else {
                guard let character = next() else { return nil }
                items.unicodeScalars.append(character)
            }
        }
        if parts.isEmpty, choices.isEmpty, !items.isEmpty {
            return isNegated ? "[^\(items)]" : "[\(items)]"
        }
        guard !items.isEmpty || !choices.isEmpty else { return nil }
        let conditions = parts.map { "(?=\($0))" }.joined()
        let all = conditions.isEmpty ? part() : "(?:" + conditions + part() + ")"
        return isNegated ? "(?:(?!\(all))(?s:.))" : all
    }

    /// Translates a POSIX character class such as `[:alpha:]` to PCRE2, starting after its `[:`.
    private mutating func named() -> (items: String, isNegated: Bool)? {
        let isNegated = skip("^")
        for (name, items) in Self.posixNames where skip(name + ":]") { return (items, isNegated) }
        return nil
    }

    // MARK: escapes

    /// The PCRE2 translation of an Oniguruma escape sequence such as `\w`, both outside and inside
    /// a character class.
    private struct Escape {
        var outside: String
        /// What an escape sequence adds to a regular expression's character class: either the
        /// characters in `items`, or every character not in `others`.
        var items = ""
        var others: String?

        init(_ text: String, outside: String? = nil) {
            (self.outside, items) = (outside ?? text, text)
        }
        init(any items: String, outside: String? = nil) {
            self.outside = "[\(outside ?? items)]"
            self.items = items
        }
        init(no items: String, outside: String? = nil) {
            self.outside = "[^\(outside ?? items)]"
            others = items
        }
    }

    /// Translates an Oniguruma regular expression escape to PCRE2, starting after its backslash.
    private mutating func escape() -> Escape? {
        guard let letter = next() else { return nil }
        switch letter {
        case "s": return Escape(any: Self.space)
        case "S": return Escape(no: Self.space)
        case "w": return Escape(any: Self.word, outside: Self.word + Self.moreOfWords)
        case "W": return Escape(no: Self.word, outside: Self.word + Self.moreOfWords)
        case "h": return Escape(any: Self.digits)
        case "H": return Escape(no: Self.digits)
        case "b", "B":
            let word = "[" + Self.word + Self.moreOfWords + "]"
            let edge = "(?<=\(word))(?!\(word))|(?<!\(word))(?=\(word))"
            return Escape(
                "\\" + String(letter), outside: letter == "b" ? "(?:\(edge))" : "(?!\(edge))")
        // In PCRE2 `\\v` is any vertical space.
        case "v": return Escape("\\x0b")
        // In PCRE2 these begin and end quoting.
        case "Q", "E": return Escape(String(letter))
        case "u":
            let digits = pattern[index...].prefix(4)
            guard digits.count == 4, digits.allSatisfy({ $0.properties.isASCIIHexDigit }) else {
                return nil
            }
            index += 4
            return Escape("\\x{" + text(digits) + "}")
        case "p", "P":
            guard skip("{"), let end = pattern[index...].firstIndex(of: "}") else { return nil }
            let name = text(pattern[index..<end])
            index = end + 1
            return Escape("\\\(letter){" + Self.property(name) + "}")
        default: return Escape("\\" + String(letter))
        }
    }

    private func text(_ scalars: ArraySlice<Unicode.Scalar>) -> String {
        var text = ""
        text.unicodeScalars.append(contentsOf: scalars)
        return text
    }
}

// MARK: character classes

/// Oniguruma's character classes in PCRE2 syntax, mostly for use inside brackets.
extension PatternDialect {
    static let space = #"\t-\r\x{85}\p{Z}"#
    static let digits = "0-9A-Fa-f"
    static let word = #"\p{Alphabetic}\p{M}\p{Nd}\p{Pc}"#
    /// Six superscripts and fractions that Oniguruma's `\w` also matches, but only outside of
    /// character classes.
    static let moreOfWords = #"\x{b2}\x{b3}\x{b9}\x{bc}-\x{be}"#
    /// The characters that `\w` matches in Rust's regular expressions, in PCRE2 character class
    /// syntax.
    static let rustWord = word + #"\x{200c}\x{200d}"#

    static let posixNames = [
        ("alpha", #"\p{Alphabetic}"#), ("digit", #"\p{Nd}"#), ("space", space),
        ("upper", #"\p{Uppercase}"#), ("lower", #"\p{Lowercase}"#), ("punct", #"\p{P}\p{S}"#),
        ("alnum", #"\p{Alphabetic}\p{Nd}"#), ("xdigit", digits), ("cntrl", #"\p{Cc}"#),
        ("blank", #"\p{Zs}\t"#), ("word", word),
        ("ascii", #"\x00-\x7f"#),
    ]

    static let longNames = [
        ("Letter", "L"), ("Mark", "M"), ("Number", "N"), ("Punctuation", "P"), ("Symbol", "S"),
        ("Separator", "Z"), ("Other", "C"), ("Punct", "P"),
    ]

    static let scripts = [
        "Arabic", "Armenian", "Bengali", "Bopomofo", "Cyrillic", "Devanagari", "Ethiopic",
        "Georgian", "Greek", "Gujarati", "Gurmukhi", "Han", "Hangul", "Hebrew", "Hiragana",
        "Kannada", "Katakana", "Khmer", "Lao", "Latin", "Malayalam", "Mongolian", "Myanmar",
        "Oriya", "Sinhala", "Tamil", "Telugu", "Thai", "Tibetan",
    ]

    /// Translates the Unicode property name in a `\p{…}` escape from Oniguruma to PCRE2. A leading
    /// `^` negates it.
    static func property(_ name: String) -> String {
        let bare = name.hasPrefix("^") ? String(name.dropFirst()) : name
        let mark = bare == name ? "" : "^"
        if scripts.contains(bare) { return mark + "sc:" + bare }
        return mark + (longNames.first { $0.0 == bare }?.1 ?? bare)
    }
}
