/// How far a chain has come with a long prompt.
public struct PromptProgress: Hashable, Sendable {
    /// The part of the tokens that have been computed or restored, from 0 to 1.
    public var share: Double
    /// The same for people, with the time left.
    public var text: String

    public init(share: Double, text: String) { (self.share, self.text) = (share, text) }
}
