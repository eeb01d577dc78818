public import Primitives

/// Limits on tasks, which a client hands to other nodes.
extension Limits {
    /// The size of the parameters in a task's description. Larger inputs travel as blobs.
    public static let taskParameterByteCount = 256 * 1_024
    /// The number of blobs that one task reads.
    public static let taskBlobCount = 4
    /// The size of one blob that a task reads, and of a task's output.
    public static let blobByteCount = 64 * 1_024 * 1_024
    /// The size of the diagnostic text in a task's result.
    public static let taskLogByteCount = 8 * 1_024
    /// The number of tasks that one node runs at once.
    public static let taskSlotCount = 64
    /// The number of a job's tasks that may be submitted and not yet collected.
    public static let openTaskCount = 4_096
    /// The number of nodes that one job asks for work. Each needs a session.
    public static let jobWorkerCount = 1_000
    /// The number of jobs that one client runs at once.
    public static let jobCount = 64
    /// The size of the parts in which a blob travels.
    static let blobPartByteCount = 256 * 1_024
    /// The number of parts of one blob that a node asks for at a time.
    static let blobWindowPartCount = 16
    /// The bytes of offers that a job has in transit. More would only wait in the queues of a slow
    /// link.
    static let transitOfferByteCount = 1_024 * 1_024
    /// The numbers of parts in flight that a job divides among its uploads of inputs, and among its
    /// downloads of results.
    static let transitPartCounts = (inputs: 32, results: 64)
    /// The number of peers to which a worker forwards one input.
    static let blobGrantCount = 4
    /// The number of requests for parts that a worker keeps in case a client allows them. The
    /// oldest is dropped.
    static let unmatchedBlobRequestCount = 128
    /// The memory that a worker spends on its clients' blobs, and a job on results in transit.
    static let heldBlobByteCount = 256 * 1_024 * 1_024
    /// The number of clients and programs for which a worker remembers that it runs their tasks.
    static let taskGrantCount = 256
    /// The size of the text in which a worker says why it gave up on a task.
    static let taskReasonByteCount = 400
}
