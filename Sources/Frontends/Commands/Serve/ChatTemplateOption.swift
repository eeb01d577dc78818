import Generating
import Store
import Templates

extension OptionSpecification {
    static let chatTemplate = OptionSpecification(
        .chatTemplate, .list("MODEL=FILE"), "replace a model's chat template with a Jinja file")
}

extension Settings {
    /// Reads the files of `--chat-template`. One without a model is for that of `--model`.
    func chatTemplates(for model: String?, in store: ModelStore) throws -> ChatTemplates {
        var templates = ChatTemplates()
        for value in list(.chatTemplate) {
            let parts = value.split(separator: "=", maxSplits: 1).map(String.init)
            guard let name = parts.count == 2 ? parts[0] : model, let path = parts.last else {
                throw UsageError("--chat-template takes MODEL=FILE, or FILE along with --model.")
            }
            let source = try TextFile.read(path)
            do { _ = try Template(source) } catch {
                throw CommandError("Cannot use \(path). \(error)")
            }
            // Any text is valid Jinja, including tokenizer_config.json and Ollama's templates.
            guard source.contains("{%") || source.contains("{{"), source.contains("messages"),
                (try? TextFile.json(path)) == nil
            else {
                throw CommandError(
                    "\(path) is not a Jinja chat template. Use a file like a model's "
                        + "chat_template.jinja.")
            }
            if store.models(meantBy: name).isEmpty, !EmbeddedModel.isMeant(by: name) {
                Console.note("(\(name) is not stored here; \(path) applies once it is)")
            }
            templates.replace(of: name, with: source)
        }
        return templates
    }
}
