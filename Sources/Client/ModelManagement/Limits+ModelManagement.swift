import Primitives

/// Limits on inspecting, spreading and loading models.
extension Limits {
    /// The pieces that are downloaded at once when a model is copied from other computers.
    static let copiedPieceCount = 8
    /// The size up to which a model is downloaded right away, because inspecting it first would
    /// save nothing.
    static let uninspectedModelByteCount = 1 << 20
    /// How often a remote model's headers are requested from a server that is out of reach.
    static let inspectionAttemptCount = 3
    /// How long a node may go without downloading anything of a piece before it counts as gone.
    static let handOffStallTime = Interval.seconds(60)
}
