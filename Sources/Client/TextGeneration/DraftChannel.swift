import Mailboxes
public import Platform
import Primitives
public import Runtime
public import Transformers

/// A `CacheAccess` that any thread may call.
typealias SharedCacheAccess = @Sendable ((RequestKVCache) -> Bool) -> Bool

/// Connects a response to its drafter. A drafter that runs a model does so on another thread, so
/// that the event loop keeps sending and sampling steps in the meantime.
public final class DraftChannel {
    typealias Result = (outcome: DraftOutcome, time: Interval, name: String)
    private typealias HiddenStates = (rows: [Float], start: Int)

    /// Owns the drafter, which only jobs on one thread touch.
    private final class Owner: @unchecked Sendable {
        let make: @Sendable () -> any Drafter
        lazy var drafter = make()

        init(_ make: @escaping @Sendable () -> any Drafter) { self.make = make }

        func answer(
            _ request: DraftRequest, after states: [HiddenStates],
            _ cache: @escaping SharedCacheAccess
        ) -> Result {
            let start = SystemClock.now()
            drafter.readCache(with: cache)
            for (rows, start) in states { drafter.read(rows, start: start) }
            return (drafter.draft(request), SystemClock.now().since(start), drafter.name)
        }
    }

    /// For tests that must not depend on whether the drafter's thread gets a core in time.
    private static let awaitsDrafts = environmentValue("BORED_TEST_AWAIT_DRAFTS") != nil

    private let owner: Owner
    private let thread: WorkerThread?
    private let results: Mailbox<Result>
    private let lookup = PromptLookup()
    /// The hidden states of recent steps that the drafter has not been given yet.
    private var states: [HiddenStates] = []

    /// The drafter's name. Until it has answered, any drafts come from prompt lookup.
    private(set) lazy var name = lookup.name

    /// - Parameters:
    ///   - thread: where the drafter is made and run, or nil for the event loop.
    ///   - make: creates the drafter, when it is first needed.
    public init(
        on thread: WorkerThread?, of loop: borrowing NodeLoop,
        make: @escaping @Sendable () -> any Drafter
    ) {
        owner = Owner(make)
        self.thread = thread
        results = Mailbox(capacity: 1, doorbell: loop.doorbell)
    }

    var hasResult: Bool { results.count > 0 }

    func read(_ rows: @autoclosure () -> [Float], start: Int) {
        guard thread != nil else { return }
        states = states.suffix(Limits.shortStepRowCount) + [(rows(), start)]
    }

    /// Gives a generation the drafter's latest result, and passes on its requests.
    func serve(_ generation: inout Generation, cache: @escaping SharedCacheAccess) {
        if let result = results.next() {
            generation.take(result.outcome, in: result.time)
            name = result.name
        }
        guard let thread else {
            name = owner.drafter.name
            return generation.draft(with: Drafting(owner.drafter, now: SystemClock.now))
        }
        generation.draft(standingIn: lookup, at: SystemClock.now())
        guard let request = generation.nextDraftRequest(at: SystemClock.now()) else { return }
        if Self.awaitsDrafts {
            return results.require(owner.answer(request, after: exchange(&states, with: []), cache))
        }
        let isQueued = thread.submit { [owner, results, states] in
            results.require(owner.answer(request, after: states, cache))
        }
        if isQueued { states = [] } else { generation.take(.nothing, in: .zero) }
    }
}
