/// Which models suit as draft models, as far as their shapes tell.
extension ModelShape {
    /// The most multiply-adds per token that a draft model for this one may need.
    public var drafterWorkLimit: UInt64 { tokenWork / 5 }

    /// Whether a model of this shape is cheap enough to draft for `target`, and may have its
    /// vocabulary. A recurrent state would have to be recomputed after every rejected draft.
    public func mayDraft(for target: ModelShape) -> Bool {
        generatesText && !hasRecurrentState && tokenWork <= target.drafterWorkLimit
            && Self.isNearlyAll(
                min(vocabularySize, target.vocabularySize),
                of: max(vocabularySize, target.vocabularySize))
    }

    /// Whether two vocabularies share enough tokens for speculative decoding. Within a family,
    /// models pad the vocabulary to different multiples, and rename reserved tokens.
    public static func isNearlyAll(_ sharedCount: Int, of count: Int) -> Bool {
        count - sharedCount <= count / 100
    }
}
