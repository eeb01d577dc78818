import JSON
import Primitives

/// A change to the mesh's models that the API server's owner asks for: a download from Hugging
/// Face, or pinning, releasing or deleting a model. Parsing it ensures that no text in it is a
/// command-line option, a file path or a URL.
public enum ModelAction: Hashable, Sendable {
    /// Download the Hugging Face model `source`, store it under `name` if given, and load it.
    case fetch(source: String, name: String?)
    case load(model: String)
    case unload(model: String)
    case delete(model: String)

    /// Parses the JSON body of a request to a route that manages models.
    ///
    /// - Parameter isName: whether a text is a valid model name.
    public init(
        _ route: Gateway.BuiltinRoute, body: [UInt8], isName: (String) -> Bool
    ) throws(GatewayError) {
        guard body.count <= Limits.modelActionByteCount else {
            throw GatewayError(.tooLarge, "The body exceeds \(Limits.modelActionByteCount) bytes.")
        }
        guard let fields = try? JSONValue(parsing: body), fields.object != nil else {
            throw GatewayError(.invalidRequest, "The body must be a JSON object.")
        }
        func name(_ field: String, _ text: String? = nil) throws(GatewayError) -> String {
            guard let text = text ?? fields[field]?.string, isName(text) else {
                throw GatewayError(
                    .invalidRequest,
                    "A model name has 1 to \(Limits.modelNameByteCount) bytes without '/', and "
                        + "must not look like an option or a file name.", parameter: field)
            }
            return text
        }
        switch route {
        case .load: self = .load(model: try name("model"))
        case .unload: self = .unload(model: try name("model"))
        case .delete: self = .delete(model: try name("model"))
        case .ollamaDelete: self = .delete(model: try name("model", Ollama.managedModel(in: body)))
        default:
            guard let source = fields["source"]?.string.flatMap(Self.repository) else {
                throw GatewayError(
                    .invalidRequest,
                    "Enter a Hugging Face name such as unsloth/Qwen3.5-2B-GGUF:Q4_K_M. For files "
                        + "and other servers, run bored pull in a terminal.",
                    parameter: "source")
            }
            let isNamed = ![nil, .null, .string("")].contains(fields["name"])
            self = .fetch(source: source, name: isNamed ? try name("name") : nil)
        }
    }

    /// Reduces a Hugging Face name, or the URL of a model's main page there, to `OWNER/REPOSITORY`
    /// and its optional revision, quantization or file. Nil for any other text.
    static func repository(_ typed: String) -> String? {
        let text = ModelName.withoutSite(typed)
        let words = text.split(separator: "/", omittingEmptySubsequences: false)
        func isPlain(_ word: Substring, with signs: String) -> Bool {
            guard let first = word.first, first != "-", first != "." else { return false }
            return !word.contains("..")
                && word.allSatisfy {
                    $0.isASCII && ($0.isLetter || $0.isNumber || signs.contains($0))
                }
        }
        // Before two or more slashes, a word with a dot would be taken for a host name.
        guard words.count >= 2, isPlain(words[0], with: words.count == 2 ? "-_." : "-_"),
            words.dropFirst().allSatisfy({ isPlain($0, with: "-_.:@+") })
        else { return nil }
        return text
    }
}
