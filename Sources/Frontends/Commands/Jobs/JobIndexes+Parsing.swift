import Primitives
public import TaskRunning

extension JobIndexes {
    /// Parses the value of `bored job run --each`, such as `1,5,10-20`.
    public init(parsing text: String) throws(UsageError) {
        var ranges: [ClosedRange<Int>] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let words = part.split(separator: "-", omittingEmptySubsequences: false)
            let ends = words.compactMap { UInt32($0.trimmingSpaces) }.map { Int($0) }
            guard ends.count == words.count, ends.count <= 2, ends[0] <= ends[ends.count - 1] else {
                throw UsageError(
                    "--each takes numbers up to \(UInt32.max) and rising ranges, such as "
                        + "1,5,10-20, not '\(part)'.")
            }
            guard
                words[0].count != 3 || words[0].first != "0" || text.hasPrefix("00")
                    || ends[0] > ranges.last?.upperBound ?? -1
            else {
                throw UsageError(
                    "--each takes numbers without thousands separators, as in 1-10000.")
            }
            ranges.append(ends[0]...ends[ends.count - 1])
        }
        self.init(ranges)
        guard count <= Limits.jobTaskCount else {
            throw UsageError("A job has at most \(Limits.jobTaskCount) tasks. Split --each.")
        }
    }
}
