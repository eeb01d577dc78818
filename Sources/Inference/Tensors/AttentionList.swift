public import Primitives

/// One layer's attention for all requests of a batch. Those with a single token share one parallel
/// loop, in which requests with a common prefix read its pages once. A list is reused, so that a
/// step allocates nothing.
public struct AttentionList {
    /// Adjacent requests that form one tile with each KV head.
    fileprivate struct Cohort {
        let members: Range<Int>
        /// The number of leading positions that they share.
        let sharedCount: Int
    }

    fileprivate var members: [PreparedAttention] = []
    fileprivate var cohorts: [Cohort] = []

    public init(capacity: Int) {
        members.reserveCapacity(capacity)
        cohorts.reserveCapacity(capacity)
    }

    /// Adds a request's attention. All in a list must have the same heads.
    public mutating func append(_ attention: PreparedAttention) {
        precondition(members.first?.groupCount ?? attention.groupCount == attention.groupCount)
        precondition(
            members.first?.queryHeadCount ?? attention.queryHeadCount == attention.queryHeadCount)
        members.append(attention)
    }

    /// Reorders the members so that those with a long common prefix are adjacent.
    fileprivate mutating func formCohorts(ofAtMost size: Int) {
        var first = 0
        while first < members.count {
            let leader = members[first]
            var (end, sharedCount) = (first + 1, Int.max)
            for index in end..<members.count where end - first < size {
                let count = leader.sharedCount(with: members[index])
                // A request that shares little would shorten what the others share.
                guard 4 * count >= leader.positionCount else { continue }
                members.swapAt(end, index)
                (end, sharedCount) = (end + 1, min(sharedCount, count))
            }
            cohorts.append(
                Cohort(members: first..<end, sharedCount: end > first + 1 ? sharedCount : 0))
            first = end
        }
    }
}

extension Kernels {
    /// Runs and removes everything in a list. Each result is bit-identical to running it alone.
    public func attend(
        _ list: inout AttentionList, scratch: inout FloatBuffer, pool: some ParallelFor
    ) {
        guard let any = list.members.first else { return }
        var (stride, total) = (0, 0)
        for member in list.members where member.rowCount == 1 {
            stride = max(stride, member.stride)
            total += member.queryHeadCount * member.queryWork
        }
        let slots = ScratchSlots(&scratch, stride: max(1, stride), pool.threadCount)
        let limit = min(Self.workLimit, total / (Tiling.partsPerThread * pool.threadCount))
        var (count, longest) = (0, 1)
        for index in list.members.indices {
            let member = list.members[index]
            let work = member.groupCount * member.queryWork
            guard member.rowCount == 1, work <= limit, member.groupCount <= slots.queryLimit else {
                attend(member, scratch: &scratch, pool: pool)
                continue
            }
            list.members[count] = member
            (count, longest) = (count + 1, max(longest, work))
        }
        list.members.removeLast(list.members.count - count)
        list.formCohorts(ofAtMost: min(slots.queryLimit / any.groupCount, limit / longest))
        attendCohorts(of: list, slots, pool)
        list.members.removeAll(keepingCapacity: true)
        list.cohorts.removeAll(keepingCapacity: true)
    }

    private func attendCohorts(
        of list: AttentionList, _ slots: ScratchSlots, _ pool: some ParallelFor
    ) {
        guard let any = list.members.first else { return }
        let (members, cohorts) = (list.members, list.cohorts)
        pool.run(
            partCount: any.cachedHeadCount * cohorts.count,
            work: members.reduce(0) { $0 + $1.pagedWork }, isLocal: true,
            workOfPart: { index in
                members[cohorts[index % cohorts.count].members].reduce(0) {
                    $0 + $1.groupCount * $1.queryWork
                }
            },
            { index in
                let (head, cohort) = (index / cohorts.count, cohorts[index % cohorts.count])
                slots.withSlot { slot in
                    attend(count: cohort.members.count, sharing: cohort.sharedCount) { place in
                        members[cohort.members.lowerBound + place].tile(
                            0..<1, any.queryHeads(of: head),
                            in: slot.dropFirst(place * any.groupCount), code)
                    }
                }
            })
    }

    /// Runs tiles of one token each, whose first `sharedCount` positions are in the same pages.
    private func attend(count: Int, sharing sharedCount: Int, tile: (Int) -> AttentionTile) {
        let blockCount = sharedCount / AttentionTile.width
        let joined = blockCount > 0 ? tile(0).joined(count: count, blockCount: blockCount) : nil
        for place in 0..<count { tile(place).begin() }
        joined?.score(blocks: 0..<blockCount)
        for place in 0..<count {
            let own = tile(place)
            own.score(blocks: max(blockCount, own.blocks.lowerBound)..<own.blocks.upperBound)
            own.soften(queries: own.queries)
        }
        if let joined { joined.sum(queries: joined.queries, panels: joined.panels) }
        for place in 0..<count {
            let own = tile(place)
            own.finish(queries: own.queries, panels: own.panels, skippedBlockCount: blockCount)
        }
    }
}
