/// A named group of function tools in the Responses API. Codex sends one for each MCP server.
public struct ToolNamespace: Hashable, Sendable {
    /// A function tool's namespace, and the name and description that the client gave the function
    /// there. The model sees other ones, which mention the namespace.
    public struct Member: Hashable, Sendable {
        public var namespace: ToolNamespace
        public var name: String
        public var description: String?

        public init(namespace: ToolNamespace, name: String, description: String?) {
            (self.namespace, self.name, self.description) = (namespace, name, description)
        }
    }

    public var name: String
    public var description: String

    public init(name: String, description: String) {
        (self.name, self.description) = (name, description)
    }

    /// The name under which the model knows a function of a tool namespace, such as
    /// `mcp__notes__count`. `functions` is the default namespace, which adds no prefix.
    public static func qualified(_ function: String, in namespace: String?) -> String {
        guard let namespace, !namespace.isEmpty, namespace != "functions" else { return function }
        return namespace + (namespace.hasSuffix("__") ? "" : "__") + function
    }
}
