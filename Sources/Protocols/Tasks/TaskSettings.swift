public import Primitives

/// The timeouts and retry counts of the task protocol.
enum TaskSettings {
    /// How often a client renews the lease of a task that a worker holds for it.
    static let renewalInterval = Interval.seconds(10)
    /// How long a worker keeps a task that its client does not ask about, and how long a client
    /// waits for a silent worker.
    static let leaseTime = Interval.seconds(35)
    /// How long a worker may leave a message unanswered and still get new tasks.
    static let silenceTime = Interval.seconds(5)
    /// How long a client waits for a worker that is otherwise responsive to confirm an offer.
    static let offerTime = Interval.minutes(2)
    /// How often a client checks the timeouts of a job.
    static let tickInterval = Interval.milliseconds(500)
    /// How long a client leaves a node alone that is busy, and one that refused for another reason
    /// or is gone.
    static let restTimes = (busy: Interval.seconds(2), other: Interval.seconds(8))
    /// How long a worker keeps tasks paused for interactive requests before it hands them back.
    static let pauseTime = Interval.seconds(60)
    /// The age at which a task counts as a straggler while no task of its job has finished yet.
    static let firstStragglerAge = Interval.seconds(30)
    /// The number of workers that run a straggling task at once.
    static let duplicateCount = 3
    /// The number of workers that may give up on a task before it fails.
    static let giveUpCount = 3
    /// The number of different results after which a task fails.
    static let voteCount = 5
    /// The number of times that the receiver of a blob asks again for a part before it gives up.
    static let partRetryCount = 3
}

/// Counts what a node has done with tasks, as a worker and as a client.
public struct TaskCounters: NamedCounters, Hashable {
    public var run: UInt64 = 0
    public var stopped: UInt64 = 0
    public var gaveUp: UInt64 = 0
    public var refused: UInt64 = 0
    public var offered: UInt64 = 0
    public var duplicated: UInt64 = 0
    public var checked: UInt64 = 0
    public var wrongResults: UInt64 = 0
    public var malformed: UInt64 = 0

    public var named: KeyValuePairs<String, UInt64> {
        [
            "run": run, "stopped": stopped, "gaveUp": gaveUp, "refused": refused,
            "offered": offered, "duplicated": duplicated, "checked": checked,
            "wrongResults": wrongResults, "malformed": malformed,
        ]
    }
}
