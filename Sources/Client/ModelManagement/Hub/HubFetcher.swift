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
    }

    private let state = Mutex(State())
    private let changes = Wakeup()

    /// Starts the thread, which lasts as long as the process.
    public init(
        into directory: DataDirectory, for loop: borrowing NodeLoop,
        environment: @escaping @Sendable (String) -> String?
    ) throws(SystemError) {
        let doorbell = loop.doorbell
        try PlainThread(name: "bored-hub") { [self] in
            work(in: directory, environment: environment, doorbell: doorbell)
        }.detach()
    }

    /// Exchanges results and orders with the node. Returns a sentence about a failure, if any.
    public func advance(_ loop: inout NodeLoop) -> String? {
        let (result, byteCount) = state.withLock {
            ($0.result, exchange(&$0.unchargedByteCount, with: 0))
        }
        loop.charge(trafficByteCount: byteCount)
        if let (order, failure) = result {
            loop.with { $0.finish(order, isStored: failure == nil, at: $1, into: &$2) }
        }
        let (next, budget) = (loop.node.hubOrder, loop.pieceBudget)
        state.withLock { state in
            if result != nil { (state.result, state.wanted) = (nil, nil) }
            guard next != state.wanted || result != nil else { return }
            state.wanted = next.flatMap { $0.piece.byteCount <= budget ? $0 : nil }
            changes.signal()
        }
        guard let (order, failure) = result, let failure else { return nil }
        return "cannot get \(order.model.manifest.name), so peers will be asked: \(failure)"
    }

    private var dueOrder: HubOrder? { state.withLock { $0.result == nil ? $0.wanted : nil } }

    private func work(
        in directory: DataDirectory, environment: (String) -> String?, doorbell: Doorbell
    ) {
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
                    ?? HubModel(order.model, in: directory, environment: environment) { [self] in
                        dueOrder == current
                    }
                try opened?.store(pieceIndex: order.pieceIndex) { count in
                    state.withLock { $0.unchargedByteCount += count }
                }
            } catch {
                (opened, failure) = (nil, "\(error)")
                guard dueOrder == order else { continue }
            }
            state.withLock { $0.result = (order, failure) }
            doorbell.ring()
        }
    }
}
