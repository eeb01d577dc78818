internal import Identity
internal import MeshNode
internal import Pipelines
internal import Presence
public import Primitives
internal import Trust
internal import Wire

/// A scenario in which commuters' cars serve a real model's chats and batches for part of a day.
///
/// The world's nodes are the operator's relays, then the cars, and then the API servers, which are
/// clients. All run production code.
public final class FleetDay {
    /// The stage of a request whose layers end before a given one.
    struct StageKey: Hashable {
        let request: RequestID
        let end: Int
    }

    private static let carsPerRelay = 50
    private static let carsPerChatServer = 100
    /// The least measured time, in which accusations get around.
    private static let leastSeconds = 30
    /// How long a departing car stays within reach of its network.
    private static let partingTime = Interval.seconds(10)

    let settings: DaySettings
    let world: World
    let carIndices: Range<Int>
    let chatServers: Range<Int>
    let batchServers: Range<Int>
    let measuredFrom: Instant
    private(set) var indexOfID: [NodeID: Int] = [:]
    private(set) var liars: Set<Int> = []
    /// The cars that honest gateways have convicted.
    var convicted: Set<Int> = []
    private var cars: [Car] = []
    private var engines: [CarEngine?]
    /// Nil unless there is a batch, and each car holds the whole model.
    private(set) var gateway: DayGateway?
    private var startingIndex = 0
    var flows: Flows
    var stageHosts: [StageKey: Int] = [:]
    var requests: [RequestID: DayRequest] = [:]
    var report = DayReport()
    /// The compute of the current period.
    var tally = DayReport.Tally()

    public init(_ settings: DaySettings) {
        self.settings = settings
        let count = settings.carCount
        let relayCount = settings.isLab ? 0 : max(3, count / Self.carsPerRelay)
        // The servers' own limit of requests must not hide an overload from the cars.
        let chatCount =
            settings.chatLoad.map { Int(($0 * Double(count) / 8).rounded(.up)) }
            ?? 1 + count / Self.carsPerChatServer
        carIndices = relayCount..<relayCount + count
        chatServers = carIndices.upperBound..<carIndices.upperBound + chatCount
        batchServers = chatServers.upperBound..<chatServers.upperBound + (settings.hasBatch ? 1 : 0)
        var base = WorldSettings(nodeCount: batchServers.upperBound, seed: settings.seed)
        (base.size, base.isInternet, base.allowsPrefixCache) = (settings.model.size, true, false)
        (base.promptInterval, base.usesDrafts) = (.hours(1_000_000), false)
        world = World(base)
        // The scenario starts the nodes itself, and has its own checks.
        (world.queue, world.wrongTextCount) = (EventQueue(), 0)
        measuredFrom = world.now + settings.warmUp
        engines = Array(repeating: nil, count: base.nodeCount)
        flows = Flows(nodeCount: base.nodeCount, relayCount: relayCount)
        for index in world.nodes.indices { prepare(index) }
        if settings.model.shareCount == 1 {
            gateway = batchServers.first.map { .init($0, in: self) }
        }
        world.configure = { [unowned self] in configure(&$0) }
        if !settings.isLab { world.pay(gateways: world.nodes[chatServers.lowerBound...]) }
        world.runStage = { [unowned self] in engines[$1]?.perform($0) }
        world.watch = { [unowned self] effect, index in
            if case .keepConviction(let conviction, _) = effect { note(conviction, at: index) }
            if case .event(let event) = effect { follow(event) }
        }
        world.watchFinished = { [unowned self] id, _, isRight in end(id, isRight: isRight) }
    }

    /// Completes the settings of the node that is starting.
    private func configure(_ node: inout NodeSettings) {
        if settings.isLab { node.trust.check = .none }
        if gateway != nil, !node.flags.contains(.transient) {
            (node.generates, node.taskSlotCount) = (true, 1)
        }
        guard node.flags.contains(.transient) else { return }
        node.trust.isServer = true
        guard !settings.isFirstDay else { return }
        let counts = settings.passedCheckCounts
        for car in world.nodes[carIndices] {
            for _ in 0..<(startingIndex == gateway?.index ? counts.batch : counts.chat) {
                node.trust.reputation.note(.right, of: car.keys.id, at: 0)
            }
        }
    }

    private func prepare(_ index: Int) {
        let node = world.nodes[index]
        indexOfID[node.keys.id] = index
        node.disk.hasPiece = node.disk.hasPiece.map { _ in true }
        (node.memoryByteCount, node.isClient) = (0, index >= carIndices.upperBound)
        node.driver.audit = { [unowned self] in isGuilty($1, by: $0) }
        guard carIndices.contains(index) else { return }
        cars.append(Car(settings, at: timeOfDay, random: &world.random))
        node.memoryByteCount =
            settings.model.size.byteCount / UInt64(settings.model.shareCount) + 1_000_000
        node.layerMicroseconds = Int(layerTime(rowCount: 1, on: index).microseconds)
        if cars.count * 1_000_000 <= settings.carCount * settings.liarsPerMillion {
            liars.insert(index)
            if settings.liesPerMillion == nil { node.liesPerMillion = World.liesPerMillion }
        }
    }

    /// - Parameter progress: Is called after each period, with the time measured so far.
    public func run(progress: (Interval) -> Void = { _ in }) -> DayReport {
        let joinSeconds = Int(World.internetJoinTime.seconds)
        for second in 0..<Int(settings.warmUp.seconds) {
            for index in world.nodes.indices where index * joinSeconds / world.nodes.count == second
            {
                start(index)
            }
            passSecond()
            if second > joinSeconds + 10 { sendRequests(after: second - joinSeconds - 10) }
        }
        (report, tally) = (DayReport(), DayReport.Tally())
        for car in cars { car.wattHours = 0 }
        let before = carIndices.map(traffic)
        report.gatewayByteCount = -batchServers.reduce(0) { $0 + traffic(of: $1).all }
        let (count, period) = (Int(settings.length.seconds), Int(DayReport.periodLength.seconds))
        for second in 1...count {
            for index in batchServers {
                world.nodes[index].side = .seconds(second) <= settings.outage ? 1 : 0
            }
            passSecond()
            sendRequests(after: .max)
            if second == 1, settings.requestCount != nil { accuseHonestCars() }
            let isOver =
                second == count || gateway?.isFinished == true && second >= Self.leastSeconds
            guard second % period == 0 || isOver else { continue }
            report.periods.append(tally.closePeriod())
            progress(.seconds(second))
            report.length = .seconds(second)
            if isOver { break }
        }
        let spans = zip(carIndices.map(traffic), before)
        report.byteCounts = spans.map { $0.all - $1.all }.sorted()
        report.overheadByteCounts = spans.map { $0.overhead - $1.overhead }.sorted()
        report.gatewayByteCount += batchServers.reduce(0) { $0 + traffic(of: $1).all }
        report.wattHours = cars.map(\.wattHours).sorted()
        report.violationCount = cars.count(where: \.hasViolated)
        summarizeRequests()
        summarizeVerdicts()
        return report
    }

    // MARK: cars

    var timeOfDay: Interval {
        let time = (world.now + .hours(24) + settings.start).since(measuredFrom)
        return Interval(nanoseconds: time.nanoseconds % Interval.hours(24).nanoseconds)
    }

    private subscript(car index: Int) -> Car { cars[index - carIndices.lowerBound] }

    private func traffic(of index: Int) -> (all: Int, overhead: Int) {
        let overhead = world.nodes[index].traffic.byteCount
        return (overhead + flows.byteCounts[index], overhead)
    }

    /// Connects a computer to the network where it is, and starts its node.
    private func start(_ index: Int) {
        let (node, isCar) = (world.nodes[index], carIndices.contains(index))
        guard !node.isAlive, !isCar || self[car: index].whereabouts != .road else { return }
        var (link, router) = (AccessLink.Kind.fiber, SimulatedRouter.Kind?.none)
        if isCar, settings.isLab {
            link = .wifi
        } else if isCar, self[car: index].isOnMobile {
            (link, router) = (.mobile, index % 2 == 0 ? .symmetric : .cone)
        } else if isCar {
            (link, router) = (index % 4 == 0 ? .dsl : .wifi, index % 7 == 0 ? .symmetric : .cone)
        }
        node.link = AccessLink(link)
        node.site = Site(
            city: settings.isLab ? 0 : world.random.below(2), routerKind: router,
            random: &world.random)
        node.router = router.map { SimulatedRouter($0, host: Site.host(index, port: 1)) }
        engines[index] = isCar ? CarEngine(of: index, in: self) : nil
        startingIndex = index
        world.start(index)
        guard isCar else { return }
        tellCalendar(to: index)
        try? node.machine?.node.restoreBacklogs(node.driver.saved.backlogs, at: world.now)
        tellPresence(of: index)
    }

    private func stop(_ index: Int) {
        for run in engines[index].take()?.runs ?? [] { gateway?.end(run, isRight: false) }
        world.stop(index)
    }

    var carRuns: [DayGateway.Run] { engines.flatMap { $0?.runs ?? [] } }

    private func tellCalendar(to index: Int) {
        world.nodes[index].machine?.node.setCalendar(
            seconds: calendarSeconds, at: world.now, into: &world.outbox)
        world.performEffects(of: index)
    }

    private func tellPresence(of index: Int) {
        let (node, detection) = (world.nodes[index], self[car: index].detection)
        node.machine?.node.setLine(
            isSpared: detection.isLineSpared, at: world.now, into: &world.outbox)
        world.setPresence(detection.presence, of: index, life: node.life)
    }

    private func passSecond() {
        world.run(for: .seconds(1))
        let time = timeOfDay
        for index in carIndices {
            let (node, byteCount) = (world.nodes[index], traffic(of: index).all)
            if time == .zero { self[car: index].trafficAtMidnight = byteCount }
            _ = node.link?.drawOutage(at: world.now, random: &world.random)
            let place = self[car: index].whereabouts(at: time)
            let hasMoved = exchange(&self[car: index].whereabouts, with: place) != place
            if hasMoved, place == .road { depart(index) }
            let isComputing = node.isAlive && engines[index]?.isComputing == true
            if self[car: index].passSecond(
                isComputing: isComputing, byteCount: byteCount, at: world.now)
            {
                tellPresence(of: index)
            }
            if hasMoved { start(index) }
            let use: DayReport.Use =
                place == .road ? .driving : self[car: index].isIdle ? .unused : .withheld
            tally[use] += tokenCount(in: .seconds(1), on: index)
        }
        let isMinute = Int(time.seconds) % 60 == 0
        for index in (isMinute ? carIndices : chatServers).lowerBound..<batchServers.upperBound {
            tellCalendar(to: index)
        }
    }

    /// One car in five loses its network before it notices that it moves.
    private func depart(_ index: Int) {
        report.departureCount += 1
        guard world.random.below(5) > 0 else { return stop(index) }
        world.after(Self.partingTime, on: index) { [unowned self] in stop(index) }
    }

    // MARK: compute

    /// A rounded roofline: reading the weights bounds small batches, and arithmetic large ones.
    func layerTime(rowCount: Int, on index: Int) -> Interval {
        let (rows, pass) = (Double(rowCount), settings.passTokenCount)
        let factor = (rows * rows + pass * pass).squareRoot()
        return .microseconds(Int(factor * Double(self[car: index].tokenMicroseconds)))
    }

    /// The tokens that a car could run through the whole model in some time.
    func tokenCount(in time: Interval, on index: Int) -> Double {
        Double(time.microseconds)
            / Double(self[car: index].tokenMicroseconds * settings.model.layerCount)
    }

    /// Books a batch. Its work counts as repeated until its result reaches the client.
    func charge(_ work: [(RequestID, Int)], layerCount: Int, time: Interval, on index: Int) {
        tally.move(tokenCount(in: time, on: index), from: .unused, to: .smallBatches)
        for (id, rowCount) in work {
            let count = Double(rowCount * layerCount) / Double(settings.model.layerCount)
            let isCheck = indexOfID[id.entry].flatMap { world.nodes[$0].machine?.isCheck(id) }
            tally.move(count, from: .smallBatches, to: isCheck == true ? .checks : .repeated)
        }
    }
}
