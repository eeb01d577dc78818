public import Gateway
import Primitives

/// Exponential backoff for retrying requests while the mesh is busy or unavailable.
struct BatchBackoff {
    private var end: Instant
    private var seconds = 1
    /// The latest error since a request succeeded.
    private(set) var cause: GatewayError?

    init(at now: Instant) { end = now }

    func lasts(at now: Instant) -> Bool { now < end }

    mutating func reset() { (seconds, cause) = (1, nil) }

    /// Starts a pause after a rejected request, and returns whether its error is a new one.
    mutating func begin(after error: GatewayError, at now: Instant) -> Bool {
        // Requests rejected together count as one failure.
        if !lasts(at: now) {
            if case .busy(let wanted) = error.kind { seconds = max(seconds, wanted) }
            end = now + .seconds(seconds)
            seconds = min(2 * seconds, Limits.batchRestSeconds)
        }
        return exchange(&cause, with: error) != error
    }
}

extension GatewayError {
    /// Why a batch waits, for the list of jobs.
    public var clause: String {
        "of this error: " + message.dropLast(message.hasSuffix(".") ? 1 : 0)
    }

    /// Whether the same request may succeed a little later.
    var isTemporary: Bool {
        if case .busy = kind { !isOverQuota } else { kind == .unavailable }
    }
}
