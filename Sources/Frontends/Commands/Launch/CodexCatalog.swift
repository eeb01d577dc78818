import Chats
import JSON

/// The model catalog for Codex. Without an entry, a model gets no `apply_patch` tool, and is told
/// to delegate to OpenAI's models.
enum CodexCatalog {
    /// An entry has to bring its own system prompt.
    private static let instructions = """
        You are a coding agent in the user's terminal. Work on the request with your tools until \
        it is done, or until you need a decision from the user.

        - Read the relevant code before you change it. Search with rg or grep, and read long files \
        in parts.
        - Follow the project's conventions, and each AGENTS.md in or above the directories that \
        you change.
        - Change only what the request needs, and keep the user's uncommitted work. Don't commit, \
        or run destructive commands, unless you are asked to.
        - Test your changes if you can. End by saying briefly what you changed and what is untested.

        Edit files with the apply_patch tool. Its input looks like this:

        *** Begin Patch
        *** Update File: src/shapes.py
        @@
         def area(width, height):
        -    return width + height
        +    return width * height
        *** Add File: NOTES.md
        +Every line of a new file starts with a plus sign.
        *** End Patch
        """

    static func json(_ target: CodingAgent.Target) -> JSONValue {
        let efforts = (target.thinks ? ["none", "low", "medium", "high"] : []).map {
            JSONValue.members(["effort": .string($0), "description": .string("")])
        }
        let toolOutputTokenCount = min(target.responseTokenCount / 2, 10_000)
        let model = JSONValue.members([
            "slug": .string(target.model), "display_name": .string(target.model),
            "base_instructions": .string(instructions),
            "context_window": .integer(Int64(target.contextLength)),
            "input_modalities": target.inputModalities,
            "supported_reasoning_levels": .array(efforts),
            "apply_patch_tool_type": .string("freeform"), "shell_type": .string("unified_exec"),
            "truncation_policy": .members([
                "mode": .string("tokens"), "limit": .integer(Int64(toolOutputTokenCount)),
            ]),
            // Some versions of Codex refuse an entry without these.
            "visibility": .string("list"), "supported_in_api": .bool(true), "priority": .integer(0),
            "support_verbosity": .bool(false), "experimental_supported_tools": .array([]),
            "supports_parallel_tool_calls": .bool(true),
            "supports_reasoning_summaries": .bool(target.thinks),
        ])
        return .members(["models": .array([model])])
    }
}
