import Identity
import Mailboxes
import MeshNode
public import Platform
import Policies
import Primitives
public import Runtime
public import Store
import Synchronization
import Wire

/// Carries out a node's `HubOrder`s, one at a time and on a thread of its own.
public final class HubFetcher: Sendable {
    private struct State {
        var wanted: HubOrder?
        var result: (order: HubOrder, failure: String?)?
        var unchargedByteCount = 0
        /// When the wanted order fails, unless the hub has responded.
        var deadline = Instant.never
        var doorbell: Doorbell?
    }

    /// How long a user waits for the hub's first response. A firewall may never send one.
    private static let clientPatience = Interval.seconds(8)

    private let state = Mutex(State())
    private let changes = Wakeup()
    private let directory: DataDirectory
    private let environment: [String: String]

    /// Starts the thread, which lasts as long as the process.
    public init(into directory: DataDirectory, environment: [String: String]) throws(SystemError) {
        (self.directory, self.environment) = (directory, environment)
        try PlainThread(name: "bored-hub") { [self] in work() }.detach()
    }

    /// Exchanges results and orders with the node. Returns a sentence about a failure, if any.
    public func advance(_ loop: inout NodeLoop) -> String? {
        let (result, byteCount) = state.withLock { state in
            if let order = state.wanted, state.result == nil, state.deadline <= SystemClock.now() {
                state.result = (order, "The hub does not respond.")
            }
            return (state.result, exchange(&state.unchargedByteCount, with: 0))
        }
        loop.charge(trafficByteCount: byteCount)
        if let (order, failure) = result {
            loop.with { $0.finish(order, isStored: failure == nil, at: $1, into: &$2) }
        }
        let (next, budget) = (loop.node.hubOrder, loop.pieceBudget)
        let (doorbell, isClient) = (loop.doorbell, loop.node.record.isTransient)
        state.withLock { state in
            if result != nil { (state.result, state.wanted) = (nil, nil) }
            guard next != state.wanted || result != nil else { return }
            state.wanted = next.flatMap { $0.piece.byteCount <= budget ? $0 : nil }
            state.deadline = isClient ? SystemClock.now() + Self.clientPatience : .never
            state.doorbell = doorbell
            changes.signal()
        }
        guard let (order, failure) = result, let failure else { return nil }
        return "cannot get \(order.model.manifest.name), so peers will be asked: \(failure)"
    }

    private var dueOrder: HubOrder? { state.withLock { $0.result == nil ? $0.wanted : nil } }

    private func work() {
        var (opened, current) = (HubModel?.none, HubOrder?.none)
        while true {
            let patience: Interval = opened == nil ? .hours(1) : .seconds(10)
            changes.wait(until: SystemClock.now() + patience) { dueOrder != nil }
            current = dueOrder
            if opened?.model != current?.model { opened = nil }
            guard let order = current else { continue }
            var failure: String?
            do {
                opened =
                    try opened
                    ?? HubModel(
                        order.model, in: directory, environment: { environment[$0] },
                        onResponse: { state.withLock { $0.deadline = .never } },
                        isWanted: { [self] in dueOrder == current })
                try opened?.store(pieceIndex: order.pieceIndex) { count in
                    state.withLock { $0.unchargedByteCount += count }
                }
                // A client needs nothing else, and may exit before the files would be removed.
                if order.pieceIndex == 0 { opened = nil }
            } catch {
                (opened, failure) = (nil, "\(error)")
                guard dueOrder == order else { continue }
            }
            state.withLock { state in
                state.result = (order, failure)
                state.doorbell?.ring()
            }
        }
    }
}
