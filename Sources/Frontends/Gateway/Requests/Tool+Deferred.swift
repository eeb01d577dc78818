import Chats
import JSON

extension Tool {
    /// Describes a deferred tool at the place in a chat where it is loaded.
    var announcement: MessageContent { MessageContent("You can now call this tool: " + json.text) }
}
