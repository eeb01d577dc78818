public import Primitives

/// The timeouts and retry counts of the task protocol.
enum TaskSettings {
    /// How often a client renews the lease of a task that a worker holds for it.
    static let renewalInterval = Interval.seconds(10)
    /// How often a client renews leases while it has an idle worker and at most this many
    /// attempts, so that it soon notices a dead worker.
    static let tail = (renewalInterval: Interval.seconds(2), attemptCount: 256)
    /// How long a worker keeps a task that its client does not ask about, and how long a client
    /// waits for a silent worker.
    static let leaseTime = Interval.seconds(35)
    /// How long a worker may leave a message unanswered and still get new tasks.
    static let silenceTime = Interval.seconds(5)
    /// How long an offer or a part of a blob may take to reach a peer that is otherwise responsive.
    static let transferTime = Interval.minutes(5)
    /// How often a client checks the timeouts of a job.
    static let tickInterval = Interval.milliseconds(500)
    /// How long a client leaves a node alone that is busy, and one that refused for another reason
    /// or is gone.
    static let restTimes = (busy: Interval.seconds(2), other: Interval.seconds(8))
    /// How long a worker keeps tasks paused for interactive requests before it hands them back.
    static let pauseTime = Interval.seconds(60)
    /// The time on a worker up to which a job counts as small, and for which one task may be
    /// suspended for small jobs.
    static let smallJobTime = Interval.seconds(60)
    /// How much more time a client must have had than another for its task to be suspended.
    static let preemptionLead = Interval.seconds(5)
    /// The age at which a task counts as a straggler while no task of its job has finished yet.
    static let firstStragglerAge = Interval.seconds(30)
    /// The number of workers that run a straggling task at once.
    static let duplicateCount = 3
    /// The number of workers that may give up on a task before it fails.
    static let giveUpCount = 3
    /// The number of results without agreement after which a task fails.
    static let voteCount = 5
    /// The number of checks that each worker of a job gets, if it has as many results.
    static let leastCheckCount = 3
    /// How long a job of generation tasks waits for its closing checks.
    static let closingTime = Interval.minutes(30)
    /// How long such a job leaves a worker alone that it has expelled, whatever its ban.
    static let expulsionTime = Interval.minutes(10)

    /// The size from which workers get an input from each other. For less, the handshake and the
    /// extra round trips cost more than they save.
    static let sharedByteCount = 1_024 * 1_024
    /// The number of workers to which the client, and each worker, sends a shared input at once.
    static let fanOut = 2
    /// The number of parts that a worker asks of another at a time. A slow source has to send them
    /// even after the client has taken over.
    static let referralWindow = 4
    /// The time that a referred worker has to reach its source, and by which it may fall behind.
    static let referralTime = Interval.seconds(3)
    /// How long a referred worker waits for a part that no worker has received yet.
    static let standstillTime = Interval.seconds(15)
    /// How long a client avoids the source of a failed referral.
    static let avoidanceTime = Interval.minutes(10)
    /// A worker forwards 900 parts (225 MiB) an hour for one network of clients, plus eight times
    /// the size of the results that these fetch from it.
    static let forwarding = (
        partTime: Interval.seconds(4), burst: Interval.hours(1), resultFactor: 8
    )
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
    public var moved: UInt64 = 0
    public var referrals: UInt64 = 0
    public var failedReferrals: UInt64 = 0
    public var forwardedBytes: UInt64 = 0

    public var named: KeyValuePairs<String, UInt64> {
        [
            "run": run, "stopped": stopped, "gaveUp": gaveUp, "refused": refused,
            "offered": offered, "duplicated": duplicated, "checked": checked,
            "wrongResults": wrongResults, "malformed": malformed, "moved": moved,
            "referrals": referrals, "failedReferrals": failedReferrals,
            "forwardedBytes": forwardedBytes,
        ]
    }
}
