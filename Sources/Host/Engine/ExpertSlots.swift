/// Decides which of a layer's experts occupy its few slots of memory, and which to read next. It
/// does no I/O.
///
/// A step uses its experts in ascending order, so reads go in that order too. They displace the
/// experts that have had the fewest tokens lately.
package struct ExpertSlots {
    /// The most experts that are read ahead of their use. More would let a prompt, which needs
    /// nearly all experts, displace the ones that are used most.
    static let readAheadCount = 12
    /// What is left of an expert's score after each step.
    private static let decay: Float = 0.95

    private struct Expert {
        var slot: Int?
        var isLoading = false
        /// Whether the current step has yet to use the expert, and whether it was read for that.
        var isNeeded = false
        var isFresh = false
        var score: Float = 0
    }

    private var experts: [Expert]
    private var freeSlots: [Int]

    package init(expertCount: Int, slotCount: Int) {
        precondition(slotCount >= 1)
        experts = Array(repeating: Expert(), count: expertCount)
        freeSlots = (0..<slotCount).reversed()
    }

    /// Begins a step, which ends any earlier one.
    package mutating func expect(_ tokenCount: (Int) -> Int) {
        for index in experts.indices {
            let count = tokenCount(index)
            experts[index].score = experts[index].score * Self.decay + Float(count)
            (experts[index].isNeeded, experts[index].isFresh) = (count > 0, false)
        }
    }

    /// Notes that the step is done with the experts below `end`.
    package mutating func release(below end: Int) {
        for index in 0..<end { (experts[index].isNeeded, experts[index].isFresh) = (false, false) }
    }

    /// Assigns a slot to the next expert to read, or returns nil if none can be read now.
    package mutating func nextRead() -> (expert: Int, slot: Int)? {
        guard let index = experts.firstIndex(where: { $0.isNeeded && $0.slot == nil }),
            experts.count(where: \.isFresh) < Self.readAheadCount,
            let slot = freeSlots.popLast() ?? evict(for: index)
        else { return nil }
        experts[index].slot = slot
        (experts[index].isLoading, experts[index].isFresh) = (true, true)
        return (index, slot)
    }

    package mutating func finishRead(of expert: Int) { experts[expert].isLoading = false }

    /// The first expert from `first` on that the step needs and that is not in memory, or else the
    /// number of experts.
    package func firstMissing(from first: Int) -> Int {
        experts[first...].firstIndex { $0.isNeeded && ($0.slot == nil || $0.isLoading) }
            ?? experts.count
    }

    package func slot(of expert: Int) -> Int? {
        experts[expert].isLoading ? nil : experts[expert].slot
    }

    /// Frees the slot of the least used expert that the step does not need. Failing that, it takes
    /// that of the last one that the step needs after `newcomer`, which will be read again.
    private mutating func evict(for newcomer: Int) -> Int? {
        var (idle, last): (Int?, Int?)
        for (index, expert) in experts.enumerated() where expert.slot != nil && !expert.isLoading {
            if expert.isNeeded {
                if index > newcomer { last = index }
            } else if idle.map({ expert.score < experts[$0].score }) ?? true {
                idle = index
            }
        }
        guard let victim = idle ?? last else { return nil }
        defer { experts[victim].slot = nil }
        return experts[victim].slot
    }
}
