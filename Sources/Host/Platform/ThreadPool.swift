public import Primitives
import Synchronization

/// A pool of persistent threads that run the parts of a parallel loop together with the caller. The
/// threads and the caller are the pool's members.
///
/// Members claim parts from one atomic counter, so a member whose core is busy delays no one: it
/// simply finds no parts left. With `isLocal`, each member has its own counter and range of parts,
/// and steals from the other ranges afterwards. Members spin briefly and then sleep, because a
/// caller that kept spinning would keep a preempted member off its core. `ThreadThrottle` pauses
/// members that cost more time than they save.
public final class ThreadPool: ParallelFor {
    public let threadCount: Int
    private let work: PoolWork
    private let threads: Mutex<[PlainThread]>

    /// Starts a pool with `threadCount - 1` threads, since the calling thread works too. The total
    /// is capped at `Limits.poolThreadCount`.
    public init(threadCount: Int, isBackground: Bool = false) throws(SystemError) {
        let count = min(max(1, threadCount), Limits.poolThreadCount)
        self.threadCount = count
        var started: [PlainThread] = []
        let work = PoolWork(threadCount: count)
        self.work = work
        do {
            for member in 1..<max(1, count) {
                started.append(
                    try PlainThread(name: "bored-pool", isBackground: isBackground) {
                        work.serve(member)
                    })
            }
        } catch {
            work.stop(started)
            throw error
        }
        threads = Mutex(started)
    }

    /// Makes the thread pool skip the remaining work of every parallel loop until `resume`, because
    /// the machine's owner is using it again. May be called from any thread.
    public func abandon() { abandon(at: .origin) }

    /// Makes the thread pool skip the work of all parallel loops from the given time on, which may
    /// be in the future.
    public func abandon(at moment: Instant) {
        work.abandonAt.store(moment.nanoseconds, ordering: .releasing)
    }

    /// Lets the thread pool run parallel loops again after it was told to skip them. Called after
    /// an abandoned inference step, before the next one.
    public func resume() { abandon(at: .never) }

    public var isAbandoned: Bool { work.isAbandoned }

    /// The time from which the pool skips work.
    package var abandonMoment: Instant {
        Instant(nanoseconds: work.abandonAt.load(ordering: .acquiring))
    }

    /// Runs `body`, and returns whether none of its work was skipped. Unlike a look at
    /// `isAbandoned` afterward, this is right even if another thread has resumed the pool.
    package func completes(_ body: () -> Void) -> Bool {
        let before = work.skipCount.load(ordering: .acquiring)
        body()
        return work.skipCount.load(ordering: .acquiring) == before
    }

    /// Limits how many of the pool's threads take part in parallel loops, or lifts the limit if
    /// nil. May be called from any thread.
    public func limit(threadCount limit: Int?) {
        work.threadLimit.store(limit ?? .max, ordering: .relaxed)
    }

    deinit { work.stop(threads.withLock { $0 }) }

    /// Runs `part` for each index in `0..<partCount`; on the calling thread alone if there is only
    /// one part or if the pool is already in use.
    public func run(
        partCount: Int, work loopWork: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void
    ) {
        guard threadCount > 1, partCount > 1, work.claim() else {
            for index in 0..<partCount where !isAbandoned { part(index) }
            return
        }
        withoutActuallyEscaping(part) { part in
            work.run(
                PoolWork.Job(
                    partCount: partCount, work: loopWork, isLocal: isLocal, part: part))
        }
        work.release()
    }
}

/// The state that a pool's threads share.
///
/// `entrants` counts the threads inside the current job, and its top bit marks the job as open.
/// Threads enter only while the job is open, and the caller returns once it is closed and the count
/// is zero. So no thread ever sees a finished job or a half-written next one.
private final class PoolWork: Sendable {
    private static let isOpen: UInt32 = 1 << 31

    /// One parallel loop: its size and the body that runs each part.
    struct Job: Sendable {
        var partCount: Int
        var work: Int
        var isLocal: Bool
        var part: @Sendable (Int) -> Void
        /// The number of equal ranges into which a parallel loop's parts are split. Threads claim
        /// parts from each range through its own atomic counter.
        var shareCount = 1
    }

    /// An atomic count of the parts that threads have claimed from one range of a parallel loop.
    /// Padded to a cache line of its own.
    private final class Counter: Sendable {
        let taken = Atomic(0)
        private let line = (0, 0, 0, 0, 0, 0, 0)
    }

    private let entrants = Atomic<UInt32>(0)
    private let counters: [Counter]
    private let isClaimed = Atomic(false)
    private let isStopped = Atomic(false)
    /// The monotonic time, in nanoseconds, from which the thread pool skips the remaining parts of
    /// its parallel loops.
    let abandonAt = Atomic(UInt64.max)
    /// How often a thread has been told to skip its work.
    let skipCount = Atomic(0)
    let threadLimit = Atomic(Int.max)

    var isAbandoned: Bool {
        let moment = abandonAt.load(ordering: .acquiring)
        guard moment != .max, SystemClock.now().nanoseconds >= moment else { return false }
        skipCount.wrappingAdd(1, ordering: .releasing)
        return true
    }
    private let begin = EventCount()
    private let end = EventCount()
    /// The event on which the pool's paused threads sleep until one is resumed or the pool stops.
    private let resumed = EventCount()
    private let activeCount: Atomic<Int>
    /// The monotonic time, in nanoseconds, at which the first thread working on the current
    /// parallel loop found no parts left.
    private let firstDone = Atomic(UInt64.max)
    // Written only while the job is closed and no thread is inside; read only inside.
    nonisolated(unsafe) private var job: Job?
    // Used only by the caller that has claimed the pool.
    nonisolated(unsafe) private var throttle: ThreadThrottle

    init(threadCount: Int) {
        counters = (0..<threadCount).map { _ in Counter() }
        activeCount = Atomic(threadCount)
        unsafe throttle = ThreadThrottle(threadCount: threadCount)
    }

    func claim() -> Bool {
        isClaimed.compareExchange(expected: false, desired: true, ordering: .acquiring).exchanged
    }

    func release() { isClaimed.store(false, ordering: .releasing) }

    /// Runs one parallel loop on the calling thread and on all pool threads that are not paused.
    func run(_ newJob: Job) {
        let start = SystemClock.now()
        let threadCount = updateActiveCount(at: start)
        var newJob = newJob
        newJob.shareCount = newJob.isLocal ? threadCount : 1
        for share in 0..<newJob.shareCount { counters[share].taken.store(0, ordering: .relaxed) }
        guard threadCount > 1 else {
            return note(newJob, from: start, ownPartCount: takeParts(of: newJob, as: 0))
        }
        // No thread is inside: see the type's description.
        unsafe job = newJob
        firstDone.store(.max, ordering: .relaxed)
        entrants.store(Self.isOpen, ordering: .sequentiallyConsistent)
        begin.advance()
        let ownPartCount = takeParts(of: newJob, as: 0)
        var mark = end.value
        var inside = entrants.bitwiseAnd(~Self.isOpen, ordering: .sequentiallyConsistent).newValue
        while inside > 0 {
            end.wait(whileAt: mark, spinCount: PlatformSettings.poolSpinCount)
            mark = end.value
            inside = entrants.load(ordering: .sequentiallyConsistent)
        }
        unsafe job = nil
        note(newJob, from: start, ownPartCount: ownPartCount)
    }

    private func note(_ job: Job, from begin: Instant, ownPartCount: Int) {
        if isAbandoned { return }
        let end = SystemClock.now()
        let firstDone = Instant(nanoseconds: firstDone.load(ordering: .relaxed))
        unsafe throttle.note(
            ThreadThrottle.JobTimes(
                begin: begin, firstDone: min(firstDone, end), end: end, work: job.work,
                partCount: job.partCount, ownPartCount: ownPartCount))
    }

    /// Returns how many threads take part in the pool's next parallel loop, and wakes any whose
    /// pause has ended.
    private func updateActiveCount(at now: Instant) -> Int {
        unsafe throttle.limit(to: threadLimit.load(ordering: .relaxed))
        unsafe throttle.resumeMember(at: now)
        let count = unsafe throttle.activeCount
        let before = activeCount.exchange(count, ordering: .acquiringAndReleasing)
        if before < count { resumed.advance() }
        return count
    }

    /// The main loop of one pool thread: waits for a parallel loop and runs parts of it, until the
    /// pool stops.
    func serve(_ member: Int) {
        var seen: UInt32 = 0
        while true {
            let mark = resumed.value
            if isStopped.load(ordering: .acquiring) { return }
            if member >= activeCount.load(ordering: .acquiring) {
                resumed.wait(whileAt: mark, spinCount: 0)
                continue
            }
            begin.wait(whileAt: seen, spinCount: PlatformSettings.poolSpinCount)
            seen = begin.value
            guard enter() else { continue }
            // While a thread is inside, the job is set and does not change.
            if let job = unsafe job { _ = takeParts(of: job, as: member) }
            let left = entrants.subtract(1, ordering: .sequentiallyConsistent).newValue
            if left == 0 { end.advance() }
        }
    }

    /// Tells the pool's threads to exit and joins them.
    func stop(_ threads: [PlainThread]) {
        isStopped.store(true, ordering: .releasing)
        begin.advance()
        resumed.advance()
        for thread in threads { thread.join() }
    }

    private func enter() -> Bool {
        var value = entrants.load(ordering: .sequentiallyConsistent)
        while value & Self.isOpen != 0 {
            let (exchanged, original) = entrants.compareExchange(
                expected: value, desired: value + 1, ordering: .sequentiallyConsistent)
            if exchanged { return true }
            value = original
        }
        return false
    }

    /// Runs parts of a parallel loop on one pool thread: first from the thread's own range, then by
    /// stealing from the other ranges. Returns how many it ran.
    private func takeParts(of job: Job, as member: Int) -> Int {
        var count = 0
        for step in 0..<job.shareCount {
            let share = (member + step) % job.shareCount
            let begin = job.partCount * share / job.shareCount
            let end = job.partCount * (share + 1) / job.shareCount
            let counter = counters[share]
            while true {
                let index = begin + counter.taken.wrappingAdd(1, ordering: .relaxed).oldValue
                guard index < end else { break }
                if isAbandoned { return count }
                job.part(index)
                count += 1
            }
        }
        if count > 0 {
            // Only the first member sets it.
            _ = firstDone.compareExchange(
                expected: .max, desired: SystemClock.now().nanoseconds, ordering: .relaxed)
        }
        return count
    }
}

/// Decides how many of a thread pool's threads (its members) take part in its parallel loops
/// (jobs).
///
/// When another program needs a member's core, the scheduler preempts the member, usually in the
/// middle of a part, and the whole job waits for that part. That takes some milliseconds, in which
/// a single thread would have run several jobs. The pool therefore keeps a balance of the time that
/// its members save and cost. When the balance runs out, one member is paused and later retried,
/// with the pause doubling after each failed retry.
///
/// The single-threaded time of a job is estimated from similar jobs that the caller ran alone,
/// because the other members were paused or arrived too late. Until there is such a job, members
/// are assumed to save half the time that their parts take.
public struct ThreadThrottle: Sendable {
    /// The timing of one parallel loop on the thread pool, used to judge whether the extra threads
    /// saved time.
    public struct JobTimes: Sendable {
        /// When the calling thread started the parallel loop.
        public var begin: Instant
        /// When the first thread working on the parallel loop found no parts left. From then on,
        /// threads were waiting for the slowest one.
        public var firstDone: Instant
        /// When the last part of the parallel loop finished.
        public var end: Instant
        /// The caller's estimate of the total work in the parallel loop, used to recognize similar
        /// loops; 0 if unknown.
        public var work: Int
        public var partCount: Int
        /// How many parts of the parallel loop the calling thread ran itself.
        public var ownPartCount: Int

        public init(
            begin: Instant, firstDone: Instant, end: Instant, work: Int, partCount: Int,
            ownPartCount: Int
        ) {
            self.begin = begin
            self.firstDone = firstDone
            self.end = end
            self.work = work
            self.partCount = partCount
            self.ownPartCount = ownPartCount
        }
    }

    /// A moving average of the time that one thread alone takes for parallel loops of one size.
    private struct AloneTime {
        var work = 0
        var partCount = 0
        var time = Interval.zero

        func isOf(_ job: JobTimes) -> Bool { work == job.work && partCount == job.partCount }

        mutating func note(_ job: JobTimes) {
            let taken = job.end.since(job.begin)
            guard isOf(job) else {
                self = AloneTime(work: job.work, partCount: job.partCount, time: taken)
                return
            }
            // Clamp outliers: a preempted job is not representative.
            time = (time * 7 + min(taken, time * 2)) / 8
        }
    }

    public let threadCount: Int
    /// How many of the pool's threads are not paused, including the calling thread. The
    /// lowest-numbered threads are the active ones.
    public private(set) var activeCount: Int
    /// How many of the pool's threads may be active at most.
    private var activeLimit: Int
    /// The time that the pool's extra threads have saved, minus the time lost waiting for them,
    /// capped at `PlatformSettings.poolCredit`.
    private var saved = PlatformSettings.poolCredit
    /// The time that the pool's extra threads have saved and the time they have cost, since a
    /// thread was last paused or resumed.
    private var (gains, costs) = (Interval.zero, Interval.zero)
    private var pauseTime = PlatformSettings.poolRestMinimum
    /// When the thread pool next resumes a paused thread, to test whether it saves time again.
    private var trialAt = Instant.never
    /// The single-threaded times of parallel loops, in a hash table keyed by work estimate and part
    /// count. A new entry replaces the one in its slot.
    private var aloneTimes = [AloneTime](repeating: AloneTime(), count: Limits.poolAloneTimeCount)

    public init(threadCount: Int) {
        precondition(threadCount >= 1, "a pool has its caller")
        self.threadCount = threadCount
        (activeCount, activeLimit) = (threadCount, threadCount)
    }

    /// Limits how many of a pool's threads are active. Called before each parallel loop.
    public mutating func limit(to count: Int) {
        let limit = min(max(1, count), threadCount)
        guard limit != activeLimit else { return }
        (activeCount, activeLimit, trialAt) = (limit, limit, .never)
    }

    /// Resumes one paused pool thread if its pause has ended. Called before each parallel loop.
    public mutating func resumeMember(at now: Instant) {
        guard now >= trialAt else { return }
        activeCount += 1
        // A trial may begin just when other threads run briefly, as they do between two batches.
        saved = PlatformSettings.poolCredit
        (gains, costs) = (.zero, .zero)
        trialAt = activeCount < activeLimit ? now + pauseTime : .never
    }

    /// Records the time that the pool's extra threads saved and cost in one parallel loop, and
    /// pauses a thread if the costs have used up the savings.
    public mutating func note(_ job: JobTimes) {
        let slot = Self.slot(of: job, among: aloneTimes.count)
        guard job.ownPartCount < job.partCount else {
            if job.work > 0 { aloneTimes[slot].note(job) }
            return
        }
        // If the only active member did not run all parts, the job was abandoned.
        guard activeCount > 1 else { return }
        if job.work > 0, aloneTimes[slot].isOf(job) {
            count(saved: aloneTimes[slot].time, cost: job.end.since(job.begin), at: job.end)
        } else {
            let together = job.firstDone.since(job.begin)
            let others = job.partCount - job.ownPartCount
            // Estimate from the caller's own rate how long it would have taken for the other parts.
            let equal = together * (activeCount - 1)
            let atOwnPace = job.ownPartCount > 0 ? together * others / job.ownPartCount : equal
            let waited = job.end.since(job.firstDone)
            count(
                saved: min(equal, atOwnPace) / 2,
                cost: waited >= PlatformSettings.poolStallTime ? waited : .zero, at: job.end)
        }
    }

    /// Maps a parallel loop's size to a slot in the table of single-threaded times, by Fibonacci
    /// hashing.
    private static func slot(of job: JobTimes, among count: Int) -> Int {
        let key = UInt64(truncatingIfNeeded: job.work &+ job.partCount)
        return Int((key &* 0x9E37_79B9_7F4A_7C15) >> 32) % count
    }

    /// Adds one parallel loop's time saved and time lost to the thread pool's running balance, and
    /// pauses a thread if the balance runs out.
    private mutating func count(saved gain: Interval, cost: Interval, at now: Instant) {
        (gains, costs) = (gains + gain, costs + cost)
        saved = min(saved + gain, PlatformSettings.poolCredit + cost)
        guard saved < cost else { return saved = saved - cost }
        let wasWorthIt = gains > costs
        pauseTime =
            wasWorthIt
            ? PlatformSettings.poolRestMinimum
            : min(pauseTime * 2, PlatformSettings.poolRestMaximum)
        activeCount -= 1
        saved = .zero
        (gains, costs) = (.zero, .zero)
        trialAt = now + pauseTime
    }
}
