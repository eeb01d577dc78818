import Downloads
import Primitives
import Testing

/// Tests the scheduling of range requests in virtual time.
struct PlanTests {
    private let mebibyte = 1 << 20
    private let start = Instant.origin + .seconds(1)

    private func next(of plan: inout DownloadPlan, at now: Instant) throws -> DownloadPlan.Request {
        guard let request = plan.next(at: now) else { throw TestFailure(text: "no request") }
        return request
    }

    @Test func `a file comes in parts over several connections, each byte once`() throws {
        var plan = DownloadPlan(byteCount: 100 * mebibyte)
        var bytes = 0
        var open: [DownloadPlan.Request] = []
        var mostOpen = 0
        while !plan.isComplete {
            while let request = plan.next(at: start) { open.append(request) }
            mostOpen = max(mostOpen, open.count)
            let request = open.removeFirst()
            bytes += request.range.count
            plan.arrived(request.range.count, of: request.part)
            let goesOn = plan.ended(request.part, .closed, at: start)
            #expect(goesOn)
        }
        #expect(bytes == 100 * mebibyte)
        #expect(mostOpen == Limits.downloadConnectionCount)
        #expect(plan.leadingByteCount == 100 * mebibyte)
    }

    @Test func `a part that breaks off goes on where it stopped, after a pause`() throws {
        var plan = DownloadPlan(byteCount: 10 * mebibyte)
        let first = try next(of: &plan, at: start)
        #expect(first.range == 0..<10 * mebibyte)
        plan.arrived(1_000, of: first.part)
        let goesOn = plan.ended(first.part, .closed, at: start)
        let early = plan.next(at: start)
        #expect(goesOn && early == nil && plan.nextDeadline > start)
        let second = try next(of: &plan, at: plan.nextDeadline)
        #expect(second.range == 1_000..<10 * mebibyte)
        #expect(plan.leadingByteCount == 1_000)
    }

    @Test func `a plan made of what was noted asks for the rest alone`() throws {
        var plan = DownloadPlan(byteCount: 40 * mebibyte)
        let first = try next(of: &plan, at: start)
        let second = try next(of: &plan, at: start)
        plan.arrived(5, of: first.part)
        plan.arrived(second.range.count, of: second.part)
        var later = DownloadPlan(byteCount: 40 * mebibyte, received: plan.received)
        #expect(later.receivedByteCount == 5 + second.range.count)
        #expect(try next(of: &later, at: start).range == 5..<first.range.upperBound)
        #expect(try next(of: &later, at: start).range.lowerBound == second.range.upperBound)
        // Saved progress for a different file is ignored.
        #expect(DownloadPlan(byteCount: mebibyte, received: plan.received).receivedByteCount == 0)
        #expect(DownloadPlan(byteCount: mebibyte, received: [-1]).receivedByteCount == 0)
    }

    @Test func `failures in a row make longer pauses, and an end of some minutes`() throws {
        var plan = DownloadPlan(byteCount: mebibyte)
        var now = start
        var pauses: [Interval] = []
        while true {
            let request = try next(of: &plan, at: now)
            guard plan.ended(request.part, .closed, at: now) else { break }
            pauses.append(plan.nextDeadline.since(now))
            now = plan.nextDeadline
        }
        #expect(pauses == pauses.sorted() && pauses.count == Limits.downloadFailureCount - 1)
        #expect(now.since(start) > .minutes(1) && now.since(start) < .minutes(5))
    }

    @Test func `a busy server gets fewer requests, and none before its time`() throws {
        var plan = DownloadPlan(byteCount: 200 * mebibyte)
        var requests: [DownloadPlan.Request] = []
        while let request = plan.next(at: start) { requests.append(request) }
        _ = plan.ended(requests[0].part, .busy(.seconds(30)), at: start)
        for request in requests.dropFirst() {
            plan.arrived(request.range.count, of: request.part)
            _ = plan.ended(request.part, .closed, at: start)
        }
        let early = plan.next(at: start + .seconds(29))
        #expect(early == nil)
        var count = 0
        while plan.next(at: start + .seconds(31)) != nil { count += 1 }
        #expect(count == Limits.downloadConnectionCount - 1)
    }

    @Test func `without parts a broken transfer begins anew`() throws {
        var plan = DownloadPlan(byteCount: 100 * mebibyte, hasParts: false)
        let first = try next(of: &plan, at: start)
        let other = plan.next(at: start)
        #expect(first.range == 0..<100 * mebibyte && other == nil)
        plan.arrived(mebibyte, of: first.part)
        _ = plan.ended(first.part, .closed, at: start)
        let second = try next(of: &plan, at: plan.nextDeadline)
        #expect(second.range == 0..<100 * mebibyte)
        #expect(plan.receivedByteCount == 0)
    }
}
