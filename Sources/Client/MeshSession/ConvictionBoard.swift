import Synchronization
import Trust

/// A copy of the convictions of a client's node, for other threads.
final class ConvictionBoard: Sendable {
    private let state = Mutex(Convictions())

    var current: Convictions { state.withLock { $0 } }

    func update(_ latest: Convictions) {
        state.withLock { if $0.revision != latest.revision { $0 = latest } }
    }
}
