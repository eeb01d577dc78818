public import JSON
import Primitives

/// A Jinja chat template, parsed once and rendered many times.
///
/// The language is Jinja 3 as transformers configures it: `trim_blocks` and `lstrip_blocks`, an
/// immutable sandbox, loop controls, `tojson` without HTML escaping, `raise_exception`,
/// `strftime_now` and `{% generation %}`. Features for web pages (inheritance, includes, imports
/// and markup) are not supported, and cause an error that names the feature.
public struct Template: Sendable {
    let body: [Statement]

    /// Parses a Jinja template. Throws `.syntax` with the line of the first syntax error.
    public init(_ source: String) throws(TemplateError) {
        guard source.utf8.count <= Limits.chatTemplateByteCount else {
            throw .tooLarge("more than \(Limits.chatTemplateByteCount) bytes of text")
        }
        var parser = Parser(tokens: try Lexer.tokens(of: source))
        body = try parser.template()
    }

    /// Renders the Jinja template to text with these variables.
    ///
    /// - `secondsSince1970`: the time that the template function `strftime_now` formats, in UTC;
    ///   without it the function is undefined.
    public func render(
        _ variables: JSONObject, secondsSince1970: Int? = nil
    ) throws(TemplateError) -> String {
        var evaluator = Evaluator(secondsSince1970: secondsSince1970)
        let scope = try evaluator.budget.scope(in: nil)
        for (name, value) in zip(variables.keys, variables.values) {
            scope.set(name, try Value(value))
        }
        var output = ""
        _ = try evaluator.run(body, scope, into: &output)
        return output
    }
}

/// An error in parsing or rendering a template.
public enum TemplateError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The Jinja template has a syntax error on the given 1-based line.
    case syntax(line: Int, String)
    /// An operation in a Jinja template failed during rendering, for example because its operands
    /// have the wrong types.
    case failed(String)
    /// The chat template rejected its input by calling `raise_exception` with this message.
    case raised(String)
    /// A Jinja template exceeded a limit on evaluation steps, size or nesting depth.
    case tooLarge(String)
    /// The text that a chat template rendered can't be tokenized. The payload is a complete error
    /// message.
    case unreadable(String)

    public var description: String {
        switch self {
        case .syntax(let line, let text):
            "Syntax error in the chat template at line \(line): \(text)."
        case .failed(let text): "The chat template can't be rendered: \(text)."
        case .raised(let text): "The chat template raised an error: \(text)"
        case .tooLarge(let text): "The chat template exceeded a limit: \(text)."
        case .unreadable(let text): text
        }
    }
}
