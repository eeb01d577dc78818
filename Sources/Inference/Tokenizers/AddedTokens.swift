import Checkpoints
import JSON
import Primitives

/// The tokens that auxiliary files, such as `tokenizer_config.json`, add to the vocabulary of a
/// SentencePiece `tokenizer.model`.
struct AddedTokens {
    static let configurationName = "tokenizer_config.json"
    private static let olderName = "added_tokens.json"
    static let specialName = "special_tokens_map.json"
    /// The tokenizer configuration keys that each name one special token, as a string or an object
    /// with `content`. They are listed in the order in which Hugging Face transformers adds new
    /// tokens.
    static let specialKeys = [
        "bos_token", "eos_token", "unk_token", "sep_token", "pad_token", "cls_token", "mask_token",
    ]
    /// The tokenizer configuration keys whose value is a list of special tokens.
    private static let listKeys = ["additional_special_tokens", "extra_special_tokens"]

    private(set) var tokens: [TokenizerFile.AddedToken] = []
    /// The name of the file that a tokenizer's added tokens came from, for error messages.
    private var file = Self.configurationName

    /// Reads a tokenizer's added tokens from `added_tokens_decoder` in `tokenizer_config.json`,
    /// falling back to `added_tokens.json`. Tokens from the fallback are special if
    /// `special_tokens_map.json` or the configuration names them.
    init(_ checkpoint: Checkpoint) throws(CheckpointError) {
        let configuration = try checkpoint.json(named: Self.configurationName)
        if let added = configuration?["added_tokens_decoder"]?.object {
            for (key, value) in zip(added.keys, added.values) {
                guard let id = Int(key), let text = value["content"]?.string else {
                    throw wrong(value.kind, for: key)
                }
                var token = TokenizerFile.addedToken(value, id: id, text: text)
                // transformers gives these tokenizers no normalizer.
                token.traits.remove(.isNormalized)
                tokens.append(token)
            }
        } else if let added = try checkpoint.json(named: Self.olderName)?.object {
            file = Self.olderName
            let named = try checkpoint.json(named: Self.specialName)
            let special = Self.special(of: [configuration, named])
            for (text, value) in zip(added.keys, added.values) {
                guard let id = value.integer else { throw wrong(value.kind, for: text) }
                let isSpecial = special.contains(Array(text.utf8))
                tokens.append(
                    TokenizerFile.AddedToken(id: id, text: text, isSpecial: isSpecial, traits: []))
            }
        }
    }

    static func text(of value: JSONValue) -> String? {
        value.string ?? value["content"]?.string
    }

    private static func special(of files: [JSONValue?]) -> Set<[UInt8]> {
        var texts: Set<[UInt8]> = []
        for file in files {
            for key in specialKeys + listKeys {
                let value = file?[key] ?? .null
                for one in value.array ?? [value] {
                    if let text = text(of: one) { texts.insert(Array(text.utf8)) }
                }
            }
        }
        return texts
    }

    func wrong(_ found: String, for key: String) -> CheckpointError {
        .metadata(
            file: file, key: String(key.prefix(80)),
            expected: "a token with an ID in or directly after the vocabulary", found: found)
    }
}

extension TokenizerModel {
    /// Extends the vocabulary with the added tokens in a checkpoint's auxiliary tokenizer files,
    /// each at its stated ID. Throws if that would leave a gap in the IDs.
    mutating func addTokens(of checkpoint: Checkpoint) throws(CheckpointError) {
        let added = try AddedTokens(checkpoint)
        let most = min(tokens.count + added.tokens.count, Limits.vocabularyCount)
        for token in added.tokens {
            guard (0..<most).contains(token.id) else {
                throw added.wrong("\(token.id)", for: token.text)
            }
            while tokens.count <= token.id {
                tokens.append([])
                scores.append(kind == .unigram ? -.infinity : 0)
                types.append(.unused)
                traits.append([])
            }
            tokens[token.id] = Array(token.text.utf8)
            types[token.id] = token.isSpecial ? .control : .userDefined
            traits[token.id].formUnion(token.traits)
        }
    }
}
