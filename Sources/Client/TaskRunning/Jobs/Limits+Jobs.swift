public import Primitives

/// Limits of `bored job run`.
extension Limits {
    /// The number of tasks in one job, and of steps in one sequence.
    public static let jobTaskCount = 1_000_000_000
    /// The number of tasks among which a result's new number is looked for. Later ones run again.
    static let jobSearchedTaskCount = 10_000_000
    /// The number of cells in a job's map in the web UI. In a larger job, tasks share a cell.
    static let jobMapCellCount = 1_024
    /// The number of workers that have a color of their own in a job's map in the web UI.
    public static let jobMapWorkerCount = 8
    /// The number of running and ended jobs that are listed.
    static let shownJobCount = 64
    /// The size of the values in one file of parameters, counting 16 bytes more for each.
    static let jobParameterByteCount = 256 << 20
    /// The number of files and directories that all tasks get, and that one task gets besides.
    static let jobInputFileCount = 30_000
    /// The size of the tasks' own inputs from which a job submits no more until some have ended.
    static let openJobInputByteCount = 512 << 20
    /// The number of failed tasks after which a job without any result tries only samples of the
    /// others, and the number of those.
    static let jobFailuresBeforeStop = 8
    public static let jobSampleCount = 64
    /// The size of the file in which a running job reports its progress to the web UI.
    static let jobStatusByteCount = 64 * 1_024
}
