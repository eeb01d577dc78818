import Engine
import Primitives
import Testing

@Suite struct `the slots for a layer's experts` {
    /// Runs one step, in which reads finish in a random order. Returns the number of reads.
    private func step(
        _ used: [Int], _ slots: inout ExpertSlots, _ contents: inout [Int?],
        _ random: inout SeededRandom, abandonsAt stop: Int = .max, pending: inout [Int]
    ) throws -> Int {
        slots.expect { used.contains($0) ? 1 : 0 }
        var (first, readCount) = (0, 0)
        while first < min(stop, 32) {
            slots.release(below: first)
            while let (expert, slot) = slots.nextRead() {
                #expect(!pending.contains { $0 == contents[slot] })
                (contents[slot], readCount) = (expert, readCount + 1)
                pending.append(expert)
            }
            let end = slots.firstMissing(from: first)
            guard end > first else {
                try #require(!pending.isEmpty, "the step waits for a read that nobody started")
                slots.finishRead(of: pending.remove(at: random.below(pending.count)))
                continue
            }
            let next = first + 1 + random.below(end - first)
            for expert in used where (first..<next).contains(expert) {
                #expect(slots.slot(of: expert).flatMap { contents[$0] } == expert)
            }
            first = next
        }
        return readCount
    }

    @Test(arguments: [1, 2, 7, 16, 32])
    func `hold each expert when it is used, whatever the steps`(slotCount: Int) throws {
        var slots = ExpertSlots(expertCount: 32, slotCount: slotCount)
        var (contents, pending) = ([Int?](repeating: nil, count: slotCount), [Int]())
        var random = SeededRandom(seed: UInt64(slotCount))
        for index in 0..<300 {
            let odds = 1 + random.below(8)
            let used = (0..<32).filter { _ in random.below(odds) == 0 }
            let count = try step(
                used, &slots, &contents, &random, abandonsAt: index % 5 == 0 ? 9 : .max,
                pending: &pending)
            #expect(count <= used.count)
        }
    }

    @Test func `keep the most used experts through a prompt that needs all`() throws {
        var slots = ExpertSlots(expertCount: 32, slotCount: 18)
        var (contents, pending) = ([Int?](repeating: nil, count: 18), [Int]())
        var random = SeededRandom(seed: 1)
        let hot = [0, 3, 17, 31]
        for used in (4..<16).map({ hot + [$0] }) + [Array(0..<32)] {
            _ = try step(used, &slots, &contents, &random, pending: &pending)
        }
        #expect(try step(hot, &slots, &contents, &random, pending: &pending) <= 2)
    }
}
