/// What a round of asking a household's nodes has found out about a model.
package enum LayoutVerdict: Sendable {
    /// The nodes have been told their shares, or are still being asked.
    case arranged
    case impossible
    /// The household does without a layout.
    case unneeded
}
