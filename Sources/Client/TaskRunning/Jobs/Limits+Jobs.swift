public import Primitives

/// Limits of `bored job run`.
extension Limits {
    /// The number of tasks in one job, and of steps in one sequence.
    public static let jobTaskCount = 1_000_000_000
    /// The number of cells in a job's map in the web UI. In a larger job, tasks share a cell.
    static let jobMapCellCount = 1_024
    /// The number of workers that have a color of their own in a job's map in the web UI.
    public static let jobMapWorkerCount = 8
    /// The number of running jobs that the web UI shows.
    static let shownJobCount = 16
    /// The size of the file in which a running job reports its progress to the web UI.
    static let jobStatusByteCount = 64 * 1_024
}
