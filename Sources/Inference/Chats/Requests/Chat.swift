public import JSON

/// A conversation and its tools: the input to a chat template.
public struct Chat: Hashable, Sendable {
    /// A chat's messages in the form that chat templates expect: `role` (`system`, `user`,
    /// `assistant`, `tool`), `content` (a string, a list of text and image parts, or null with
    /// `tool_calls`), and `tool_calls` in OpenAI's format.
    public var messages: [JSONValue]
    /// The images to which the parts of a chat's messages refer by index.
    public var images: [ChatImage]
    public var tools: [Tool] = []
    /// The tool definitions of a chat file, or null. The chat template gets them as they are
    /// written, and no grammar constrains their calls.
    public var writtenTools = JSONValue.null
    public var toolChoice = ToolChoice.automatic
    /// Whether the last message is a partial assistant response for the model to continue.
    public var continuesAnswer = false
    /// Whether one response may contain several tool calls.
    public var allowsSeveralCalls = true
    /// Whether the model sees its reasoning from before the latest user message, if its chat
    /// template has a switch for that. Nil means that it does in a chat with tools.
    public var keepsThoughts: Bool?
    /// Whether the response's reasoning is returned.
    public var showsThoughts = true
    /// Extra variables to pass to the chat template, such as `enable_thinking`.
    public var variables = JSONObject()

    public init(messages: [JSONValue], images: [ChatImage] = []) {
        self.messages = messages
        self.images = images
    }
}

/// A function that the model may call.
public struct Tool: Hashable, Sendable {
    public var name: String
    public var description: String?
    /// The JSON Schema that a tool call's arguments object must match.
    public var parameters: JSONValue
    /// The namespace that the client declared a tool in, with the tool's name there. Nil for a
    /// top-level tool.
    public var origin: ToolNamespace.Member?
    /// Whether the client's tool takes plain text, which the model writes as the argument `input`.
    public var isFreeform = false
    /// Whether a message describes the tool once it is loaded. Listing it with the others would
    /// change the start of the prompt, and so lose the cached history.
    public var isDeferred = false

    public init(name: String, description: String?, parameters: JSONValue) {
        self.name = name
        self.description = description
        self.parameters = parameters
    }
}

/// Controls whether the model may or must call a tool.
public enum ToolChoice: Hashable, Sendable {
    /// The model decides whether to call a tool or respond with text.
    case automatic
    case never
    /// The model must call at least one tool.
    case required
    case named(String)
}

extension Tool {
    /// Creates the function that stands for a tool which takes plain text.
    public init(freeform name: String, description: String?) {
        let schema = JSONValue.members([
            "type": .string("object"),
            "properties": .members(["input": .members(["type": .string("string")])]),
            "required": .array([.string("input")]),
        ])
        self.init(name: name, description: description, parameters: schema)
        isFreeform = true
    }

    /// The arguments of a call to a tool that takes plain text.
    public static func arguments(freeform input: JSONValue) -> JSONValue {
        .members(["input": input])
    }

    /// The JSON Schema for a tool that declares no parameters: an object without properties.
    public static var noParameters: JSONValue {
        var schema = JSONObject()
        schema.add(.string("object"), for: "type")
        schema.add(.object(JSONObject()), for: "properties")
        return .object(schema)
    }
}
