import Primitives
import Store
import TestHost
import Testing

struct CuratedUsageTests {
    private let scratch = Scratch()

    @Test func `downloads count for 30 days, also after a restart`() throws {
        _ = try DataDirectory(scratch.path)
        scratch.write(Array("2027-01-01 5 70\ndamaged\n2027-01-02 -1 1\n".utf8), to: "usage")
        let first = try #require(CalendarDay("2027-01-01"))
        var usage = CuratedUsage(in: scratch.path)
        for _ in 0..<2 { usage.note(diskByteCount: 9, downloaded: 20, on: first + 10) }
        try usage.save()
        usage = CuratedUsage(in: scratch.path)
        #expect(
            [9, 29, 30, 40].map { usage.remainder(of: 100, on: first + $0) } == [30, 0, 60, 100])
        #expect(usage.latestDiskByteCount == 9)
        for age in 0..<500 { usage.note(diskByteCount: .max, downloaded: .max, on: first + age) }
        try usage.save()
        #expect(CuratedUsage(in: scratch.path).days.count == 400)
    }
}
