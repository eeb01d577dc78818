import Chats
import Transformers

/// An error from the BoredMesh libraries, with a message that can be shown to a user.
public struct BoredError: Error, Hashable, Sendable, CustomStringConvertible {
    /// What a program can do about an error. Later versions may add cases.
    public enum Code: Hashable, Sendable {
        case invalidArgument, unknownModel, promptTooLong
        /// The client or the nodes have too much work, so a later attempt may succeed.
        case busy
        /// No node that could do the work responds.
        case unavailable
        /// The data directory has no valid membership of a fleet.
        case notAMember
        case other
    }

    public let code: Code
    public let description: String

    package init(_ code: Code, _ description: String) {
        self.code = code
        self.description = description
    }

    /// Converts an error of the internal modules.
    package init(_ error: any Error) {
        let code: Code =
            switch error {
            case let error as BoredError: error.code
            case InvalidRequest.unknownModel: .unknownModel
            case InvalidRequest.contextLengthExceeded, GenerationError.promptTooLong: .promptTooLong
            case GenerationError.notFinite: .other
            case is InvalidRequest, is GenerationError: .invalidArgument
            default: .other
            }
        self.init(code, "\(error)")
    }

    /// Runs `body`, turning the error types of the internal modules into a `BoredError`.
    package static func catching<Value>(_ body: () throws -> Value) throws(BoredError) -> Value {
        do { return try body() } catch { throw BoredError(error) }
    }
}
