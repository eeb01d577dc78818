import Checkpoints
import JSON
import ModelMeasurement
import Platform
import Templates
import Tokenizers
import Transformers

/// `bored model tokenize`: splits a text into tokens, and prints each one's ID and string.
enum TokenizeCommand: Command {
    static let specification = CommandSpecification(
        "model tokenize", "split a text into tokens", operands: "SOURCE", operandCount: 1...1,
        options: ModelSource.textOptions + [
            .init(.special, .flag, "parse special tokens in the text"),
            .init(.begin, .flag, "add the model's BOS and EOS tokens, as for a prompt"),
            .data, .config, .json,
        ],
        notes: [
            ModelSource.note,
            "SOURCE can also be just a tokenizer: a GGUF file, a tokenizer.json or its directory.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let text = try settings.text()
        let tokenizer = try ModelSource.open(settings.operands[0], settings).tokenizer()
        let ids = try tokenizer.encodeWhole(
            text, addSpecial: settings.flag(.begin), parseSpecial: settings.flag(.special))
        let listing = TokenListing(ids, tokenizer)
        if settings.wantsJSON {
            Console.line(listing.json.text)
        } else if Terminal.columnCount() == nil {
            Console.out(listing.text)
        } else {
            for row in columns(listing.rows) { Console.line(row) }
        }
        return 0
    }
}

extension ModelSource {
    /// Loads only the tokenizer, without reading the rest of the model.
    func tokenizer() throws -> Tokenizer {
        let model = try tokenizerModel()
        do throws(TokenizerError) {
            return try Tokenizer(model)
        } catch {
            throw CommandError("Cannot use the tokenizer of \(name). \(error)")
        }
    }
}

/// `bored model render`: prints the text and token IDs that a model sees for a chat.
enum RenderCommand: Command {
    static let specification = CommandSpecification(
        "model render", "render a chat with the model's chat template", operands: "SOURCE",
        operandCount: 1...1,
        options: [
            .init(
                .messages, .value("FILE"),
                "a JSON list of messages, or an object with \"messages\" and \"tools\""),
            .init(
                .noGenerationPrompt, .flag, "omit the start of the assistant's turn"),
            .data, .config, .json,
        ], notes: [ModelSource.note])

    static func run(_ settings: Settings) throws -> Int32 {
        guard let path = settings.string(.messages) else {
            throw UsageError("bored model render needs --messages FILE.")
        }
        let chat = try ChatFile(path: path)
        let source = try ModelSource.open(settings.operands[0], settings)
        let (tokenizer, hasInputs) = (try source.tokenizer(), source.shape?.layerInputSize ?? 0 > 0)
        guard let template = ChatTemplate(tokenizer.model, hasLayerInputs: hasInputs) else {
            throw CommandError(
                "\(settings.operands[0]) has no chat template, and its tokens match no known model "
                    + "family.")
        }
        if template.isUsual {
            Console.note("(using the built-in chat template for the model's family)")
        }
        let text: String
        do throws(TemplateError) {
            text = try template.render(
                chat.messages, tools: chat.tools, documents: chat.documents,
                addsGenerationPrompt: !settings.flag(.noGenerationPrompt), others: chat.others,
                secondsSince1970: Int(SystemClock.wallSeconds()))
        } catch {
            throw CommandError("\(error)")
        }
        let ids = try tokenizer.encodeWhole(text, addSpecial: false, parseSpecial: true)
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("text", text)
            line.add("ids", ids)
            Console.line(line.text)
        } else {
            Console.line(text)
        }
        return 0
    }
}
