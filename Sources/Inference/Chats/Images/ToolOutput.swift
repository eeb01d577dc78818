/// The notes that tell a model which parts of a tool's output it can't perceive.
///
/// Users can't remove a screenshot or a file that a tool left in a chat, so rejecting it would fail
/// every later request.
public enum ToolOutput {
    /// The text that stands for an image from a tool in the prompt of a text-only model.
    static let imageNote = note(for: "An image")

    public static func note(for subject: String) -> String {
        "[\(subject) was left out here, because you can only read text.]"
    }
}
