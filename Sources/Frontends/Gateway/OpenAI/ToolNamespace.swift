/// A named group of function tools in the Responses API. Codex sends one for each MCP server.
struct ToolNamespace: Hashable, Sendable {
    /// A function tool's namespace, and the name and description that the client gave the function
    /// there. The model sees other ones, which mention the namespace.
    struct Member: Hashable, Sendable {
        var namespace: ToolNamespace
        var name: String
        var description: String?
    }

    var name: String
    var description: String

    /// The name under which the model knows a function of a tool namespace, such as
    /// `mcp__notes__count`. `functions` is the default namespace, which adds no prefix.
    static func qualified(_ function: String, in namespace: String?) -> String {
        guard let namespace, !namespace.isEmpty, namespace != "functions" else { return function }
        return namespace + (namespace.hasSuffix("__") ? "" : "__") + function
    }
}
