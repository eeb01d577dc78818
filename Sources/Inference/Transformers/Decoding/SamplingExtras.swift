import Primitives

/// The sampling settings that few requests use. Each is off by default, and orders and records
/// mention them only if one is on.
public struct SamplingExtras: Hashable, Sendable {
    /// XTC ("exclude top choices"), which at times rules out the likeliest tokens.
    public struct XTC: Hashable, Sendable {
        /// The share of the positions at which it applies.
        public var probability: Float
        /// Of the tokens with at least this probability, only the least likely one is kept.
        public var threshold: Float

        public init(probability: Float, threshold: Float) {
            (self.probability, self.threshold) = (probability, threshold)
        }
    }

    /// The number of latest tokens that the three penalties count, or nil for all.
    public var penaltyWindow: Int?
    /// The number of tokens that a response must have before a stop token or string can end it.
    public var minimumTokenCount = 0
    public var xtc: XTC?
    public var dry: DRYPenalty?

    public init() {}

    package var isUsed: Bool { self != SamplingExtras() }

    package func validate() throws(GenerationError) {
        let counts = 0...Limits.positionCount
        let checks = [
            ("penalty window", counts.contains(penaltyWindow ?? 0) && penaltyWindow != 0),
            ("minimum token count", counts.contains(minimumTokenCount)),
            ("XTC probability", xtc.map { $0.probability > 0 && $0.probability <= 1 } ?? true),
            ("XTC threshold", (0...0.5).contains(xtc?.threshold ?? 0)),
            ("DRY penalty", dry?.isValid ?? true),
        ]
        for (name, holds) in checks where !holds { throw .invalidSetting(name) }
    }
}
