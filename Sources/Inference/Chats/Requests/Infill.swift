public import Primitives

/// A gap in a file for a model to fill, usually at an editor's cursor.
public struct Infill: Hashable, Sendable {
    /// A part of another file that may help the model.
    public struct Snippet: Hashable, Sendable {
        public var path: String
        public var text: String

        public init(path: String, text: String) { (self.path, self.text) = (path, text) }
    }

    public var prefix: String
    public var suffix: String
    /// The context from the file's repository, oldest first, or nil for a file on its own.
    public var snippets: [Snippet]?
    /// A new line with fewer leading spaces and tabs than this ends the response.
    public var indentCount = 0
    /// The time from the first token after which a line break ends the response.
    public var timeLimit: Interval?

    public init(prefix: String, suffix: String) { (self.prefix, self.suffix) = (prefix, suffix) }
}
