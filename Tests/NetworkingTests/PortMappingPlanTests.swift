import Networking
import Primitives
import Testing

/// Tests the schedule of port mapping requests in virtual time.
struct PortMappingPlanTests {
    private let start = Instant.origin + .hours(1)
    private let outer = PeerAddress(203, 0, 113, 7, port: 7_777)

    private func plan() -> PortMappingPlan { PortMappingPlan(port: 7_777, seed: 1, at: start) }

    @Test func `a granted port is asked for again at half of its time`() {
        var plan = plan()
        #expect(plan.nextAsk == start && plan.port == 7_777)
        let isKept = plan.take(.granted(outer, .minutes(20)), at: start)
        #expect(isKept)
        #expect(plan.address == outer)
        #expect(plan.nextAsk == start + .minutes(10))
    }

    @Test func `the router's own choice of a port is kept`() {
        var plan = plan()
        let other = PeerAddress(203, 0, 113, 7, port: 40_000)
        plan.take(.granted(other, .hours(1)), at: start)
        #expect(plan.address == other && plan.port == 40_000)
    }

    @Test
    func `a router that opens a port for good or for a moment is asked neither never nor always`() {
        var plan = plan()
        plan.take(.granted(outer, nil), at: start)
        #expect(plan.nextAsk == start + .minutes(30))
        plan.take(.granted(outer, .zero), at: start)
        #expect(plan.nextAsk == start + .seconds(15))
    }

    @Test func `where nobody answers the pauses grow to four hours`() {
        var plan = plan()
        var pauses: [UInt64] = []
        for _ in 0..<10 {
            let now = plan.nextAsk
            plan.take(.none, at: now)
            pauses.append(plan.nextAsk.since(now).milliseconds / 60_000)
        }
        #expect(pauses == [1, 2, 4, 8, 16, 32, 64, 128, 240, 240])
        #expect(plan.address == nil)
    }

    @Test func `a router that falls silent keeps its word until the end of what it granted`() {
        var plan = plan()
        plan.take(.granted(outer, .minutes(4)), at: start)
        while plan.nextAsk < start + .minutes(4) {
            plan.take(.none, at: plan.nextAsk)
            #expect(plan.address == outer)
        }
        #expect(plan.nextAsk == start + .minutes(4))
        plan.take(.none, at: plan.nextAsk)
        #expect(plan.address == nil)
    }

    @Test func `a neighbour's port is left to it, and another one tried at once, a few times`() {
        var plan = plan()
        var ports: Set<UInt16> = [plan.port]
        while plan.nextAsk == start {
            #expect(plan.port >= 1_024)
            plan.take(.portTaken, at: start)
            ports.insert(plan.port)
        }
        #expect(ports.count == 6)
        #expect(plan.nextAsk == start + .minutes(1))
    }

    @Test(arguments: [
        PeerAddress(100, 64, 0, 2, port: 7_777), PeerAddress(0, 0, 0, 0, port: 7_777),
    ])
    func `a port of a router that is itself behind another one is given back`(outer: PeerAddress) {
        var plan = plan()
        let isKept = plan.take(.granted(outer, .hours(1)), at: start)
        #expect(!isKept)
        #expect(plan.address == nil)
        #expect(plan.nextAsk == start + .minutes(1))
    }

    @Test func `in another network the old port is forgotten and the new router asked at once`() {
        var plan = plan()
        plan.take(.granted(outer, .hours(1)), at: start)
        plan.move(at: start + .minutes(5))
        #expect(plan.address == nil)
        #expect(plan.nextAsk == start + .minutes(5))
        plan.rest()
        plan.hurry(at: start + .minutes(6))
        #expect(plan.nextAsk == .never)
    }

    @Test func `a router's announcement brings the renewal forward to the next five seconds`() {
        var plan = plan()
        plan.take(.granted(outer, .hours(1)), at: start)
        let now = start + .minutes(5)
        plan.routerAnnounced(at: now)
        let renewal = plan.nextAsk
        #expect(now <= renewal && renewal <= now + .seconds(5))
        plan.routerAnnounced(at: now + .milliseconds(250))
        #expect(plan.nextAsk == renewal)
    }

    @Test func `constant doubts make a router be asked every five minutes at most`() {
        var plan = plan()
        var asks: [Instant] = []
        for second in 0..<3_600 {
            let now = start + .seconds(second)
            plan.hurry(at: now)
            guard plan.nextAsk <= now else { continue }
            plan.take(.granted(outer, .hours(1)), at: now)
            asks.append(now)
        }
        let gaps = zip(asks, asks.dropFirst()).map { $1.since($0).milliseconds / 1_000 }
        #expect(gaps.prefix(7) == [10, 20, 40, 80, 160, 300, 300] && gaps.last == 300)
    }

    @Test func `a router that may have restarted is asked soon, but not again and again`() {
        var plan = plan()
        plan.take(.granted(outer, .hours(1)), at: start)
        plan.hurry(at: start + .seconds(3))
        #expect(plan.nextAsk == start + .seconds(10))
        plan.hurry(at: start + .minutes(3))
        #expect(plan.nextAsk == start + .seconds(10))
        plan.take(.granted(outer, .hours(1)), at: start + .seconds(10))
        plan.hurry(at: start + .minutes(3))
        #expect(plan.nextAsk == start + .minutes(3))
    }
}
