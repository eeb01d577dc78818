public import Primitives

/// Limits on a model's tokenizer files and on the work of tokenizing a text.
extension Limits {
    /// The maximum length in bytes of a token in a vocabulary. Longer ones are rejected.
    public static let tokenByteCount = 4_096
    /// The maximum length of a token that SentencePiece BPE or a `tekken.json` tokenizer can
    /// produce by merging. Llama's longest has 48 bytes and Mistral's 76.
    public static let mergedTokenByteCount = 256
    /// The maximum number of tokens in a tiktoken vocabulary that are longer than
    /// `mergedTokenByteCount`, since deriving their merges is slow. More are rejected.
    public static let longRankedTokenCount = 256
    /// The maximum size of the character replacement table with which a tokenizer normalizes text,
    /// typically 240,000 bytes. Larger ones are rejected.
    public static let replacementTableByteCount = 1_048_576
    /// The maximum number of named special-token strings, such as `bos_token`, available to a
    /// model's chat templates. A model with more gets only those of its special token IDs.
    public static let templateTextCount = 64
    /// The maximum number of normalizer steps per tokenizer, and likewise of pre-tokenizer steps.
    /// More are rejected.
    public static let tokenizerStepCount = 16
    /// The maximum number of steps in one match of a pre-tokenizer's regular expression. At the
    /// limit, the remaining text becomes one word. `PatternBudget` limits all the matches in a text
    /// together.
    public static let patternMatchStepCount: UInt32 = 10_000_000
    /// The maximum memory for one match of a pre-tokenizer's regular expression, in KiB. At the
    /// limit, the remaining text becomes one word. A word of 100,000 letters takes 40,000 KiB if
    /// the pattern repeats a group.
    public static let patternMatchKibibytes: UInt32 = 262_144
}
