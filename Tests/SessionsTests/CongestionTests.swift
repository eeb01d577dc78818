import Identity
import Primitives
import Sessions
import TestFigures
import TestNetwork
import Testing

/// Uploads over home and mobile links, in virtual time.
struct CongestionTests {
    private let network = SessionNetwork(seed: 1)

    /// Each upload's share of the link in percent over the next seconds, and the 90th percentile of
    /// the queueing delay.
    private func measure(_ uploads: [Upload], at sender: Node, _ link: AccessLink, seconds: Int)
        -> (percents: [Int], queue: Interval)
    {
        let before = uploads.map(\.deliveredByteCount)
        let delays = network.queueDelays(at: sender, for: .seconds(seconds))
        let percents = zip(uploads, before).map {
            ($0.deliveredByteCount - $1) * 100 / seconds / link.goodput
        }
        return (percents, delays[delays.count * 9 / 10])
    }

    @Test(
        .slow,
        arguments: [AccessLink.cable, .dsl, .mobile, .lossy, .cellEdge, .satellite],
        [Priority.activation, .bulk])
    func `an upload fills the link and keeps the queue short`(link: AccessLink, priority: Priority)
    {
        let (sender, receivers) = network.home(behind: link)
        let upload = Upload(from: sender, to: receivers[0], priority, in: network)
        let start = measure([upload], at: sender, link, seconds: link.roundTrip > ms(200) ? 8 : 2)
        // Run for longer than the base delay's window.
        let (percents, queue) = measure([upload], at: sender, link, seconds: 14)
        show("\(link), \(priority): \(percents[0]) %, queue \(queue.milliseconds) ms")
        #expect(percents[0] >= 88)
        #expect(start.queue < ms(30) && queue < ms(25))
        let estimate = (sender.core.uplinkRate ?? 0) * 100 / (link.upKilobits * 125)
        #expect((75...115).contains(estimate))
    }

    /// A small message just before the first flight spoils that round trip's delivery rate.
    @Test(.slow, arguments: [0, 60, 200, 400, 1_000])
    func `a distant peer gets the whole link within nine round trips`(pause: Int) {
        var link = AccessLink.cable
        (link.upKilobits, link.roundTrip) = (8_000, ms(280))
        let (sender, receivers) = network.home(behind: link)
        network.send(network.noise(300), from: sender, to: receivers[0], .activation)
        network.run(for: ms(pause))
        let upload = Upload(from: sender, to: receivers[0], .activation, in: network)
        network.run(for: link.roundTrip * 9)
        let (percents, queue) = measure([upload], at: sender, link, seconds: 3)
        show("after \(pause) ms: \(percents[0]) %, queue \(queue.milliseconds) ms")
        #expect(percents[0] >= 88 && queue < ms(30))
    }

    /// A shaper lets the first flight pass faster than it does the rest.
    @Test(.slow, arguments: [12_000, 16_000, 40_000], [250, 400])
    func `steps to a distant peer keep the queue short after a misleading start`(
        firstKilobits: Int, period: Int
    ) {
        var link = AccessLink.cable
        (link.upKilobits, link.roundTrip) = (8_000, ms(280))
        let (sender, receivers) = network.home(behind: link)
        sender.uplink?.bytesPerSecond = firstKilobits * 125
        let step = network.noise(link.goodput * period / 1_000 * 6 / 10)
        network.every(ms(period)) { [unowned network] in
            network.send(step, from: sender, to: receivers[0], .activation)
        }
        network.run(for: ms(100))
        sender.uplink?.bytesPerSecond = link.upKilobits * 125
        network.run(for: .seconds(3))
        let queue = measure([], at: sender, link, seconds: 12).queue
        show("first \(firstKilobits) kbit/s, every \(period) ms: queue \(queue.milliseconds) ms")
        #expect(queue < ms(30))
        #expect(receivers[0].messages.count >= 14_500 / period)
    }

    /// A receiver that was paused reads a burst at once, which overstates the link's rate.
    @Test(.slow, arguments: 1...40)
    func `busy computers keep the queue short from the start`(seed: Int) {
        let network = SessionNetwork(seed: UInt64(seed))
        let (sender, receivers) = network.home(behind: .mobile)
        // The upload starts at any phase of the periodic drain.
        network.run(for: ms(seed * 397 % 4_000))
        for node in [sender, receivers[0]] { network.preempt(node, forUpTo: ms(10)) }
        let upload = Upload(from: sender, to: receivers[0], .activation, in: network)
        let delays = network.queueDelays(at: sender, for: .seconds(7))
        let percent = upload.deliveredByteCount * 100 / 7 / AccessLink.mobile.goodput
        let queue = delays[delays.count * 9 / 10]
        show("seed \(seed): \(percent) %, queue \(queue.milliseconds) ms")
        #expect(percent >= 80 && queue < ms(30))
    }

    /// A stage that waits for a slower one sends each step into an empty queue.
    @Test(.slow, arguments: [AccessLink.dsl, .cable], [80, 120, 250])
    func `steps that almost fill the link keep the queue short`(link: AccessLink, period: Int) {
        let (sender, receivers) = network.home(behind: link)
        let step = network.noise(link.goodput * period / 1_000 * 9 / 10)
        network.every(ms(period)) { [unowned network] in
            network.send(step, from: sender, to: receivers[0], .activation)
        }
        network.run(for: .seconds(15))
        let queue = measure([], at: sender, link, seconds: 5).queue
        show("\(link), a step every \(period) ms: queue \(queue.milliseconds) ms")
        #expect(queue < ms(25))
        #expect(receivers[0].messages.count >= 19_500 / period)
    }

    @Test(.slow) func `a peer without the extensions gets the whole link too`() {
        let (sender, receivers) = network.home(behind: .mobile, flags: [])
        let upload = Upload(from: receivers[0], to: sender, .activation, in: network)
        swap(&sender.uplink, &receivers[0].uplink)
        network.run(for: .seconds(2))
        let (percents, queue) = measure([upload], at: receivers[0], .mobile, seconds: 8)
        #expect(percents[0] >= 90 && queue < ms(20))
    }

    @Test func `a full queue on the way back does not slow the upload`() {
        let (sender, receivers) = network.home(behind: .dsl)
        let upload = Upload(from: sender, to: receivers[0], .activation, in: network)
        network.run(for: .seconds(1))
        receivers[0].uplink = SimulatedBottleneck(kilobitsPerSecond: 3_000, queue: ms(100))
        _ = CubicUpload(at: receivers[0], in: network)
        network.run(for: .seconds(3))
        #expect(measure([upload], at: sender, .dsl, seconds: 6).percents[0] >= 80)
    }

    @Test(.slow) func `a buffer shorter than the target queue causes little loss`() {
        var link = AccessLink.cable
        link.queue = ms(2)
        let (sender, receivers) = network.home(behind: link)
        let upload = Upload(from: sender, to: receivers[0], .activation, in: network)
        #expect(measure([upload], at: sender, link, seconds: 8).percents[0] >= 80)
        #expect(sender.core.counters.packetsLost * 15 < sender.core.counters.packetsSent)
    }

    @Test(.slow, arguments: [AccessLink.cable, .wifi, .dsl], [Priority.activation, .bulk])
    func `the owner's TCP upload keeps its speed`(link: AccessLink, priority: Priority) {
        // The same packets are lost with and without the node, so that only the queue differs.
        let byteCounts = [false, true].map { isShared in
            let network = SessionNetwork(seed: 1)
            let (sender, receivers) = network.home(behind: link)
            sender.uplink?.lossPerMillion = 0
            if isShared { _ = Upload(from: sender, to: receivers[0], priority, in: network) }
            network.run(for: .seconds(2))
            let tcp = CubicUpload(at: sender, lossPerMillion: link.lossPerMillion, in: network)
            network.run(for: .seconds(20))
            return tcp.deliveredByteCount
        }
        show("\(link), \(priority): CUBIC keeps \(byteCounts[1] * 100 / byteCounts[0]) %")
        #expect(byteCounts[1] * 100 >= byteCounts[0] * 80)
    }

    @Test(.slow, arguments: [Priority.activation, .bulk])
    func `twelve sessions share one uplink and one short queue`(priority: Priority) {
        let (sender, receivers) = network.home(behind: .cable, receiverCount: 12)
        let uploads = receivers.map { receiver in
            network.run(for: ms(200))
            return Upload(from: sender, to: receiver, priority, in: network)
        }
        network.run(for: .seconds(6))
        let (percents, queue) = measure(uploads, at: sender, .cable, seconds: 8)
        show("\(priority): \(percents) %")
        #expect(percents.reduce(0, +) >= 88 && percents.allSatisfy { $0 >= 2 })
        #expect(queue < ms(15))
    }

    @Test(.slow) func `a download yields to activations for another peer, and then resumes`() {
        let (sender, receivers) = network.home(behind: .wifi, receiverCount: 2)
        let download = Upload(from: sender, to: receivers[0], .bulk, in: network)
        network.run(for: .seconds(2))
        let prompt = Upload(from: sender, to: receivers[1], .activation, in: network)
        network.run(for: .seconds(1))
        let shared = measure([download, prompt], at: sender, .wifi, seconds: 4).percents
        #expect(shared[0] <= 3 && shared[1] >= 90)
        prompt.isRunning = false
        network.run(for: .seconds(4))
        #expect(measure([download], at: sender, .wifi, seconds: 3).percents[0] >= 85)
    }

    private func connect(_ sender: Node, to receiver: Node, through relay: Node) throws {
        network.filter = { Set([$0.from, $0.to]) != [sender.address, receiver.address] }
        let opened = relay.core.openChannel(
            from: sender.id, to: receiver.id, isBrief: false, at: network.now)
        let numbers = try #require(opened)
        network.connect(sender, to: receiver)
        for (end, other, number) in [
            (receiver, sender, numbers.peer), (sender, receiver, numbers.asker),
        ] {
            let path = RelayedPath(
                relay: relay.id, channel: number, record: other.record, outerAddress: other.address,
                directAddresses: [], isBrief: false)
            network.with(end) { $0.use(path, at: network.now, into: &$1) }
        }
        network.run(for: .seconds(2))
    }

    @Test(.slow, arguments: [false, true])
    func `only a fleet's node relays for its own computer at the link's rate`(isInFleet: Bool)
        throws
    {
        let (relay, peers) = network.home(behind: .cable)
        let client = network.add(9)
        client.address = PeerAddress(127, 0, 0, 1, port: 9_000)
        network.connect(client, to: relay)
        network.run(for: .seconds(1))
        try connect(client, to: peers[0], through: relay)
        if isInFleet {
            let pass = Certificate(member: relay.id, region: "", until: .max, fleet: relay.keys)
            relay.core.admission = FleetAdmission(
                Fleet(key: relay.keys.signingKey), certificate: pass,
                member: relay.keys, bearer: relay.id, calendarSeconds: 0)
        }
        let upload = Upload(from: client, to: peers[0], .bulk, in: network)
        network.run(for: .seconds(4))
        let percent = measure([upload], at: relay, .cable, seconds: 3).percents[0]
        #expect(isInFleet ? percent >= 80 : percent <= 30, "\(percent)")
    }

    @Test(.slow) func `relaying yields to the relay's own activations, and then resumes`() throws {
        let (relay, peers) = network.home(behind: .cable, receiverCount: 3)
        let (sender, receiver) = (peers[0], peers[1])
        try connect(sender, to: receiver, through: relay)
        let relayed = Upload(from: sender, to: receiver, .activation, in: network)
        let own = Upload(from: relay, to: peers[2], .activation, in: network)
        network.run(for: .seconds(1))
        let shared = measure([relayed, own], at: relay, .cable, seconds: 4).percents
        #expect(shared[0] <= 3 && shared[1] >= 90)
        own.isRunning = false
        network.run(for: .seconds(8))
        // A relay forwards 600 kB/s per circuit.
        #expect(measure([relayed], at: relay, .cable, seconds: 3).percents[0] >= 20)
    }

    @Test func `a control message overtakes seconds of queued activations`() {
        let (sender, receivers) = network.home(behind: .dsl)
        network.send(network.noise(2 << 20), from: sender, to: receivers[0], .activation)
        network.run(for: .seconds(1))
        network.send([1, 2, 3], from: sender, to: receivers[0], .control)
        network.run(for: ms(60))
        #expect(receivers[0].messages.map(\.bytes) == [[1, 2, 3]])
    }

    @Test func `a session survives a round trip that suddenly takes two seconds`() {
        let (sender, receivers) = network.home(behind: .cable)
        network.link.latency = .seconds(1)
        for count in 1...8 {
            network.send([UInt8(count)], from: sender, to: receivers[0])
            network.run(for: .seconds(3))
        }
        #expect(sender.closed.isEmpty && receivers[0].messages.count == 8)
    }

    @Test(.slow, arguments: [true, false])
    func `a session lasts through an outage only if a request needs it`(isNeeded: Bool) {
        let (sender, receivers) = network.home(behind: .mobile)
        network.areSessionsNeeded = isNeeded
        let upload = Upload(from: sender, to: receivers[0], .activation, in: network)
        network.run(for: .seconds(2))
        sender.uplink?.downUntil = network.now + .seconds(30)
        network.run(for: .seconds(31))
        #expect(sender.closed.isEmpty == isNeeded)
        guard isNeeded else { return }
        #expect(measure([upload], at: sender, .mobile, seconds: 2).percents[0] >= 85)
        sender.uplink?.downUntil = .never
        network.run(for: .seconds(62))
        #expect(sender.closed.map(\.1) == [.timeout])
    }
}
