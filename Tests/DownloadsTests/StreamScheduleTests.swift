import Downloads
import Testing

/// Tests the order of a streaming download for the ways in which files arrange their tensors.
struct StreamScheduleTests {
    private static let layer = 6 << 20
    private static let small = 4_096

    /// The arrangement of a model's tensors in its files.
    enum Layout: CaseIterable { case inOrder, alphabetical, normsFirst, normsLast, twoFiles }

    /// The files of a model, and the bytes of each layer: one matrix and one norm.
    private func model(_ layout: Layout, layerCount: Int) -> ([Range<Int>], [RangeSet<Int>]) {
        var order = Array(0..<layerCount)
        if layout == .alphabetical { order.sort { "\($0)" < "\($1)" } }
        let (matrices, norms) = (order.map { ($0, Self.layer) }, order.map { ($0, Self.small) })
        let files: [[(Int, Int)]] =
            switch layout {
            case .inOrder, .alphabetical: [zip(matrices, norms).flatMap { [$0, $1] }]
            case .normsFirst: [norms + matrices]
            case .normsLast: [matrices + norms]
            case .twoFiles: [matrices + norms, matrices]
            }
        var pieces = Array(repeating: RangeSet<Int>(), count: layerCount)
        var end = 0
        let ranges = files.map { tensors in
            end += Self.small
            let start = end
            for (piece, size) in tensors {
                pieces[piece].insert(contentsOf: end..<end + size)
                end += size
            }
            // Bytes that no piece reads, such as a vision tower.
            end += 20 * Self.layer
            return start..<end
        }
        return (ranges, pieces)
    }

    @Test(arguments: Layout.allCases, [20, 120])
    func `every byte is fetched once, and only a few pieces are on disk`(
        layout: Layout, layerCount: Int
    ) {
        let (files, pieces) = model(layout, layerCount: layerCount)
        let schedule = StreamSchedule(
            files: files, pieces: pieces, pinned: RangeSet(), present: RangeSet(),
            hashed: RangeSet())
        #expect(RangeSet(schedule.requests) == RangeSet(files))
        #expect(schedule.requests.map(\.count).reduce(0, +) == files.map(\.count).reduce(0, +))
        #expect(schedule.steps.map(\.piece).sorted() == Array(pieces.indices))
        for step in schedule.steps {
            let fetched = RangeSet(schedule.requests.prefix(step.requestCount))
            #expect(pieces[step.piece].subtracting(fetched).isEmpty)
            #expect(pieces[step.piece].subtracting(step.needed).isEmpty)
        }
        #expect(schedule.peakByteCount < 6 * files.count * Self.layer)
    }

    @Test func `only a piece that was given away is fetched again`() {
        let (files, pieces) = model(.inOrder, layerCount: 3)
        let schedule = StreamSchedule(
            files: files, pieces: [nil, pieces[1], nil], pinned: RangeSet(), present: RangeSet(),
            hashed: RangeSet(files))
        #expect(RangeSet(schedule.requests) == pieces[1] && schedule.steps.map(\.piece) == [1])
    }
}
