/// The tokens of a request's prompt, for a client that only asks about them.
public struct Tokenization: Sendable {
    public var ids: [Int]
    /// The prompt as text, with its control tokens. Nil unless it was asked for.
    public var text: String?
    public var contextLength: Int
    /// Returns what a token adds to a text.
    public var bytes: @Sendable (Int) -> [UInt8]

    public init(
        ids: [Int], text: String?, contextLength: Int, bytes: @escaping @Sendable (Int) -> [UInt8]
    ) {
        (self.ids, self.text, self.contextLength, self.bytes) = (ids, text, contextLength, bytes)
    }
}
