/// The numbers of a job's tasks, stored as sorted ranges so that a long job takes no more memory
/// than a short one.
public struct JobIndexes: Hashable, Sendable {
    public let ranges: [ClosedRange<Int>]
    public let count: Int
    /// For each range of a job's task numbers, how many tasks come before it.
    private let offsets: [Int]

    /// Collects task numbers from ranges that may overlap and come in any order.
    public init(_ unsorted: [ClosedRange<Int>]) {
        var ranges: [ClosedRange<Int>] = []
        for range in unsorted.sorted(by: { $0.lowerBound < $1.lowerBound }) {
            guard let last = ranges.last, range.lowerBound - 1 <= last.upperBound else {
                ranges.append(range)
                continue
            }
            ranges[ranges.count - 1] = last.lowerBound...max(last.upperBound, range.upperBound)
        }
        var (offsets, count) = ([Int](), 0)
        for range in ranges {
            offsets.append(count)
            count += range.count
        }
        (self.ranges, self.offsets, self.count) = (ranges, offsets, count)
    }

    /// How many of a job's tasks have a lower number than this one, or nil if the job lacks it.
    public func position(of index: Int) -> Int? {
        var (low, high) = (0, ranges.count)
        while low < high {
            let middle = (low + high) / 2
            if ranges[middle].contains(index) {
                return offsets[middle] + index - ranges[middle].lowerBound
            }
            if index < ranges[middle].lowerBound { high = middle } else { low = middle + 1 }
        }
        return nil
    }

    public var last: Int { ranges[ranges.count - 1].upperBound }

    /// Up to `limit` task numbers that are spread evenly, from the last one down.
    public func spread(_ limit: Int) -> [Int] {
        let taken = min(limit, count)
        return (0..<taken).map { number in
            let position = count - 1 - number * count / taken
            let range = offsets.lastIndex { $0 <= position } ?? 0
            return ranges[range].lowerBound + position - offsets[range]
        }
    }

    /// Task numbers in the notation of `--each`, such as `1,5,10-20`.
    public var text: String {
        ranges.map { $0.count == 1 ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)" }
            .joined(separator: ",")
    }
}
