/// The received packet numbers as ranges, highest first, which is how an ack frame reports them.
struct AckRanges {
    private(set) var ranges: [ClosedRange<UInt64>] = []
    private var reportCount = 0
    /// The highest received packet number when old ranges were last dropped from ack frames. Ranges
    /// below it are dropped next.
    private var mark: UInt64 = 0

    /// Records that an ack frame was written, and drops the packet number ranges that many ack
    /// frames have repeated, because on a lossy path they would double the size of every ack.
    mutating func reported() {
        reportCount += 1
        guard reportCount >= ProtocolConstants.ackRepeatCount, let first = ranges.first else {
            return
        }
        while let last = ranges.last, last.upperBound < mark { ranges.removeLast() }
        (reportCount, mark) = (0, first.upperBound)
    }

    /// Adds a received packet number to the ranges to acknowledge. It must have passed the replay
    /// check. Returns false if it opened or filled a gap, which calls for an immediate ack (RFC
    /// 9000 section 13.2.1).
    mutating func add(_ number: UInt64) -> Bool {
        guard let first = ranges.first else {
            ranges.append(number...number)
            return number == 0
        }
        if number == first.upperBound + 1 {
            ranges[0] = first.lowerBound...number
            return true
        }
        var index = 0
        while index < ranges.count, ranges[index].lowerBound > number { index += 1 }
        // `index` is the first range that does not lie above the number.
        if index < ranges.count, ranges[index].contains(number) { return true }
        let joinsLower = index < ranges.count && ranges[index].upperBound + 1 == number
        let joinsUpper = index > 0 && ranges[index - 1].lowerBound == number + 1
        switch (joinsLower, joinsUpper) {
        case (true, true):
            ranges[index - 1] = ranges[index].lowerBound...ranges[index - 1].upperBound
            ranges.remove(at: index)
        case (true, false): ranges[index] = ranges[index].lowerBound...number
        case (false, true): ranges[index - 1] = number...ranges[index - 1].upperBound
        case (false, false):
            if ranges.count == ProtocolConstants.ackRangeCount { ranges.removeLast() }
            ranges.insert(number...number, at: min(index, ranges.count))
        }
        return false
    }
}
