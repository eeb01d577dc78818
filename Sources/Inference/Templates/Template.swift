public import JSON
import Primitives

/// A chat template in Jinja, parsed once and rendered many times.
///
/// The language is Jinja 3's as transformers sets it up: `trim_blocks` and `lstrip_blocks`, an
/// immutable sandbox, loop controls, `tojson` without HTML escapes, `raise_exception`,
/// `strftime_now` and `{% generation %}`. What only web pages need (inheritance, includes, imports,
/// markup) is not supported; the error names it.
public struct Template: Sendable {
    let body: [Statement]

    /// Throws `.syntax` with the line of the first syntax error.
    public init(_ source: String) throws(TemplateError) {
        guard source.utf8.count <= Limits.chatTemplateByteCount else {
            throw .tooLarge("more than \(Limits.chatTemplateByteCount) bytes of text")
        }
        var parser = Parser(tokens: try Lexer.tokens(of: source))
        body = try parser.template()
    }

    /// Renders the template with these variables.
    ///
    /// - `secondsSince1970`: the time that `strftime_now` formats, in UTC; without it the function
    ///   is undefined.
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

/// Why a template could not be parsed or rendered.
public enum TemplateError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The template can't be parsed: the line, counted from 1, and the reason.
    case syntax(line: Int, String)
    /// An operation fails with the values that it gets.
    case failed(String)
    /// The template itself called `raise_exception`.
    case raised(String)
    /// Rendering exceeds a limit on steps, output or depth.
    case tooLarge(String)
    /// What it wrote can't be read as tokens: why, as a sentence.
    case unreadable(String)

    public var description: String {
        switch self {
        case .syntax(let line, let text): "The chat template, line \(line): \(text)."
        case .failed(let text): "The chat template can't be rendered: \(text)."
        case .raised(let text): "The chat template refuses these messages: \(text)"
        case .tooLarge(let text): "The chat template takes too much: \(text)."
        case .unreadable(let text): text
        }
    }
}
