public import Checkpoints
import JSON
public import Tokenizers

/// What the tokenizer files beside a PEFT adapter say about the prompts that it was trained on.
public struct AdapterTokenizer: Sendable {
    /// The strings that a template gets from a tokenizer that lists none.
    private static let usualTexts = ["bos_token", "eos_token", "unk_token"]

    /// The added tokens, except for one that only pads.
    private var tokens: [(id: Int, text: String)] = []
    private var templates: (chat: String?, tools: String?)
    /// The strings that templates can use, such as `eos_token`. Nil for one that is set to null.
    private var texts: [(name: String, text: String?)] = []

    public init(_ files: [NamedRegion]) throws(AdapterError) {
        func json(_ name: String) throws(AdapterError) -> JSONValue? {
            try AdapterError.reading { () throws(CheckpointError) in
                try files.first { $0.name == name }?.json()
            }
        }
        func text(_ token: JSONValue?) -> String? { token?.string ?? token?["content"]?.string }
        let settings = try json("tokenizer_config.json")
        var listed: [(id: Int?, text: String?)] = []
        if let decoder = settings?["added_tokens_decoder"]?.object {
            listed += zip(decoder.keys, decoder.values).map { (Int($0), text($1)) }
        }
        listed +=
            try json("tokenizer.json")?["added_tokens"]?.array?.map {
                ($0["id"]?.integer, text($0))
            } ?? []
        if let added = try json("added_tokens.json")?.object {
            listed += zip(added.keys, added.values).map { ($1.integer, $0) }
        }
        for name in settings?.object?.keys ?? []
        where name.hasSuffix("_token") && settings?[name]?.bool == nil {
            texts.append((name, text(settings?[name])))
        }
        let (endToken, padding) = (text(settings?["eos_token"]), text(settings?["pad_token"]))
        for case (let id?, let text?) in listed where text != padding || text == endToken {
            tokens.append((id, text))
        }
        func template(named name: String) -> String? {
            settings?["chat_template"]?.array?.first { $0["name"]?.string == name }?["template"]?
                .string
        }
        templates = (
            settings?["chat_template"]?.string ?? template(named: "default"),
            template(named: "tool_use")
        )
        if let file = files.first(where: { $0.name == "chat_template.jinja" }) {
            templates.chat = String(validating: file.region.bytes, as: UTF8.self)
            guard templates.chat != nil else { throw .damaged("\(file.name) is not UTF-8 text") }
        }
    }

    /// Returns a base model's tokenizer with the adapter's chat template and special tokens. Throws
    /// if the adapter has a token that the base lacks.
    public func applied(to base: TokenizerModel) throws(AdapterError) -> TokenizerModel {
        // GGUF files spell the spaces of added tokens as spaces.
        func spelling(_ text: String) -> String { text.replacing("\u{2581}", with: " ") }
        func isKnown(_ token: (id: Int, text: String)) -> Bool {
            base.tokens.indices.contains(token.id)
                && spelling(String(decoding: base.tokens[token.id], as: UTF8.self))
                    == spelling(token.text)
        }
        if let new = tokens.first(where: { !isKnown($0) }) {
            throw .unsupported("The adapter's tokenizer adds the token '\(new.text.prefix(80))'")
        }
        var model = base
        if let chat = templates.chat, chat.contains(where: { !$0.isWhitespace }),
            chat != base.chatTemplate
        {
            (model.chatTemplate, model.toolTemplate) = (chat, templates.tools)
        }
        let endToken = texts.first { $0.name == "eos_token" }?.text
        if let id = endToken.flatMap(base.specialID), !base.eosIDs.contains(id) {
            model.eosIDs.insert(id, at: 0)
        }
        let source = (model.chatTemplate ?? "") + (model.toolTemplate ?? "")
        var known = model.templateTexts ?? []
        for (name, id) in zip(Self.usualTexts, [model.bosID, model.eosIDs.first, model.unknownID]) {
            guard let id, model.templateTexts == nil else { continue }
            known.append(.init(name: name, text: String(decoding: model.tokens[id], as: UTF8.self)))
        }
        let changed = texts.filter { name, text in
            source.contains(name) && known.first { $0.name == name }?.text != text
        }
        for (name, text) in changed {
            known.removeAll { $0.name == name }
            if let text { known.append(.init(name: name, text: text)) }
            known.sort { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
            model.templateTexts = known
        }
        return model
    }
}
