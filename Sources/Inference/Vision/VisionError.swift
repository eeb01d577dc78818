/// An error in loading a vision encoder from its piece.
public enum VisionError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A vision encoder's piece has a version, family or weight format from a later release.
    case tooNew
    /// A vision encoder's piece is invalid, for the given reason.
    case malformed(String)

    public var description: String {
        switch self {
        case .tooNew: "The model's vision encoder needs a newer version of BoredMesh. Update it."
        case .malformed(let reason):
            "The model's vision encoder is invalid: \(reason). Import the model again."
        }
    }
}
