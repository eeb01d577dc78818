public import Primitives

/// The times of the backlog protocol.
enum BacklogSettings {
    /// How long the tasks that a worker keeps for one job take it.
    static let workTime = Interval.hours(1)
    /// How long a worker keeps a backlog without hearing from its client, and the client leaves
    /// tasks with a worker that it does not hear from.
    static let leaseTime = Interval.hours(3)
    /// How long a worker remembers an empty backlog, and with it its speed.
    static let emptyTime = Interval.minutes(2)
    /// How often a client asks a worker for its progress, and the worker repeats a result.
    static let reportInterval = Interval.seconds(30)
    /// How long a client waits for a reply before it counts a worker as away.
    static let replyTime = Interval.seconds(20)
    /// The waits between a client's attempts to reach a worker that is away.
    static let retryWaits = Interval.seconds(1)...Interval.seconds(45)
    /// How long a client leaves a worker alone that has given up on several tasks in a row.
    static let restTime = Interval.minutes(10)
    /// How often a client checks its timeouts.
    static let tickInterval = Interval.milliseconds(250)
    /// How long after its last new task a job starts to move tasks to idle workers.
    static let dryTime = Interval.milliseconds(250)
    /// How long a worker has to be back before it gets the tasks of one that is silent. After an
    /// outage of the client, that one is probably about to return with their results.
    static let returnTime = Interval.seconds(30)
    /// How long a worker is idle, at least, before it gets copies of another's running tasks.
    static let stragglerTime = Interval.seconds(30)
    /// How long a client waits for tasks that an earlier process has left with its workers to be
    /// submitted again, counted from the last one that was.
    static let adoptionTime = Interval.seconds(15)
    /// A worker saves its backlogs this often, but writes no more than so many bytes a second.
    static let saving = (interval: Interval.seconds(10), byteRate: 10_000)
}

/// Limits on backlogs: the generation tasks that a worker keeps for a job.
extension Limits {
    /// The number of backlogs on one worker.
    static let backlogCount = 32
    /// The number of tasks in a backlog, and the size of their parameters or of their results.
    static let backlogTaskCount = 4_096
    static let backlogByteCount = 4 * 1_024 * 1_024
    /// The most tokens of an unfinished response that a client keeps for a successor.
    static let hintTokenCount = 8_192
    /// How many of a backlog's waiting tasks may start before the first, for a common prefix.
    static let backlogLookaheadCount = 256
    /// The number of tasks that a worker asks for before it knows its speed.
    static let leastBacklogCapacity = 16
    /// The size from which a message gets no further tasks or results.
    static let backlogMessageByteCount = 64 * 1_024
    /// The number of a job's generation tasks that may be open, and the size of their parameters.
    public static let openGenerationCount = 131_072
    static let openGenerationByteCount = 256 * 1_024 * 1_024
    /// The number of consecutive tasks with a common prefix that go to one worker.
    static let prefixRunCount = 16
    /// The number of prefixes whose workers a job remembers.
    static let prefixKeyCount = 65_536
    /// The number of away workers that a job tries to reach at a time. Each may need a handshake.
    static let backlogRetryCount = 24
}
