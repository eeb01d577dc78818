internal import MeshNode
internal import Primitives
internal import Tasks
internal import Trust

/// The gateway of a simulated day, which runs a batch as a job of generation tasks, and
/// the books on the work that the cars do for it.
///
/// Work counts as delivered when it is done, and is taken back once it turns out to be lost.
final class DayGateway {
    /// What has become of one request so far.
    private struct Request {
        /// The measured tokens of the run that has given its correct response, if one has.
        var finishedCount: Int?
    }

    private typealias Size = (number: Int, promptCount: Int, responseCount: Int)

    /// A response that was delivered unchecked.
    private struct Delivery {
        let size: Size
        let seconds: UInt64
        let isRight: Bool
        /// Whether it arrived in the measured time, and its tokens that were computed then.
        let isMeasured: Bool
        let measuredCount: Int
    }

    /// One car's run of a task.
    struct Run {
        let number: Int
        /// Whether the task had a response already.
        let isCheck: Bool
        var measuredCount = 0
    }

    static let vocabularySize = 128_256
    /// The CPU time that a busy gateway is assumed to spend on a request.
    private static let requestTime = Interval.microseconds(2_500)
    private static let turnTime = Interval.milliseconds(100)

    private unowned let day: FleetDay
    let index: Int
    private var job: JobID?
    private var tickets: [UInt64: Size] = [:]
    private var requests: [Int: Request] = [:]
    private var nextNumber = 0
    private var unchecked = OrderedTable<NodeID, [Delivery]>()
    /// The requests to run again, and the revision of the convictions that they follow from.
    private var recalled: [Size] = []
    private var revision = 0
    private var hasConcluded = false
    private(set) var totals = DayReport.Batch()

    var isFinished: Bool { totals.isFinished }

    init(_ index: Int, in day: FleetDay) { (self.index, self.day) = (index, day) }

    private var world: World { day.world }

    /// The response of the simulated model, which never has the token 0. A prompt starts with its
    /// request's number.
    static func response(to prompt: [Int], count: Int) -> [Int] {
        var random = SeededRandom(seed: UInt64(number(of: prompt)))
        return (0..<count).map { _ in 1 + random.below(vocabularySize - 1) }
    }

    private static func number(of prompt: [Int]) -> Int { prompt[0] * vocabularySize + prompt[1] }

    // MARK: the batch

    /// Starts the batch, unless it is running.
    func begin() {
        guard job == nil else { return }
        let terms = BacklogTerms(
            model: world.model.digest, vocabularySize: Self.vocabularySize,
            secret: world.model.digest)
        job = world.nodes[index].machine?.node.openJob(
            terms, peers: nil, at: world.now, into: &world.outbox)
        turn()
    }

    /// Takes the responses that have arrived, and submits as many requests as one core can.
    private func turn() {
        guard let job, let machine = world.nodes[index].machine else { return }
        for outcome in machine.node.backlogJobs.takeOutcomes(of: job) { take(outcome) }
        recall(by: machine.node.convictions)
        var time = Interval.zero
        while time < Self.turnTime, machine.node.backlogJobs.hasRoom(in: job),
            let size = nextRequest()
        {
            let prompt =
                [size.number / Self.vocabularySize, size.number % Self.vocabularySize]
                + (2..<size.promptCount).map { _ in world.random.below(Self.vocabularySize) }
            let task = GenerationTask(prompt: prompt, tokenLimit: size.responseCount)
            tickets[machine.node.backlogJobs.submit(task, to: job, at: world.now)] = size
            requests[size.number] = Request()
            (time, hasConcluded) = (time + Self.requestTime, false)
        }
        if tickets.isEmpty, recalled.isEmpty, nextNumber == day.settings.requestCount {
            if !exchange(&hasConcluded, with: true) { machine.node.conclude(job, at: world.now) }
            totals.isFinished = !machine.node.isConcluding(job)
        }
        day.report.gatewayTime = day.report.gatewayTime + time
        world.performEffects(of: index)
        guard !isFinished else { return }
        world.after(Self.turnTime, on: index) { [unowned self] in turn() }
    }

    private func nextRequest() -> Size? {
        if let size = recalled.popLast() { return size }
        guard nextNumber != day.settings.requestCount else { return nil }
        let (promptCount, responseCount) = day.drawTokenCounts()
        nextNumber += 1
        return (nextNumber - 1, max(2, promptCount), responseCount)
    }

    private func take(_ outcome: GenerationOutcome) {
        guard let size = tickets.removeValue(forKey: outcome.ticket),
            let request = requests.removeValue(forKey: size.number)
        else { return }
        let start = [size.number / Self.vocabularySize, size.number % Self.vocabularySize]
        let isRight =
            outcome.response?.tokens == Self.response(to: start, count: size.responseCount)
        if !isRight {
            day.tally.move(Double(request.finishedCount ?? 0), from: .delivered, to: .repeated)
        }
        guard let response = outcome.response else { return day.report.failedCount += 1 }
        let delivery = Delivery(
            size: size, seconds: day.calendarSeconds, isRight: isRight,
            isMeasured: world.now > day.measuredFrom, measuredCount: request.finishedCount ?? 0)
        count(delivery, times: 1)
        guard !response.isConfirmed else { return }
        if !unchecked.contains(response.worker) { unchecked[response.worker] = [] }
        unchecked.update(response.worker) { $0.append(delivery) }
    }

    private func count(_ delivery: Delivery, times sign: Int) {
        totals.deliveredCount += sign
        if !delivery.isRight { totals.wrongCount += sign }
        guard delivery.isMeasured else { return }
        guard delivery.isRight else { return day.report.wrongCount += sign }
        day.report.completedCount += sign
        day.report.promptTokenCount += sign * delivery.size.promptCount
        day.report.generatedTokenCount += sign * delivery.size.responseCount
    }

    /// Takes back the unchecked responses of the cars that have been convicted since.
    private func recall(by convictions: Convictions) {
        guard exchange(&revision, with: convictions.revision) != revision else { return }
        for node in convictions.standing.map(\.node) {
            guard let all = unchecked[node] else { continue }
            let count = all.prefix { convictions.recalls(resultOf: node, at: $0.seconds) }.count
            unchecked[node] = Array(all[count...])
            for delivery in all[..<count] {
                self.count(delivery, times: -1)
                let tokenCount = delivery.isRight ? delivery.measuredCount : 0
                day.tally.move(Double(tokenCount), from: .delivered, to: .repeated)
                recalled.append(delivery.size)
            }
            totals.recalledCount += count
        }
    }

    // MARK: the books

    func beginRun(of prompt: [Int]) -> Run {
        let number = Self.number(of: prompt)
        // A closing check repeats a request that has been delivered.
        return Run(
            number: number, isCheck: requests[number].map { $0.finishedCount != nil } ?? true)
    }

    /// Books tokens that a car has computed.
    func charge(_ count: Int, to run: inout Run) {
        day.tally.move(Double(count), from: .repeated, to: run.isCheck ? .checks : .delivered)
        if world.now > day.measuredFrom { run.measuredCount += count }
    }

    /// Books the end of a run, which is lost unless it has given the first correct response.
    func end(_ run: Run, isRight: Bool) {
        guard !run.isCheck else { return totals.checkCount += 1 }
        if isRight, let request = requests[run.number], request.finishedCount == nil {
            requests[run.number]?.finishedCount = run.measuredCount
        } else {
            day.tally.move(Double(run.measuredCount), from: .delivered, to: .repeated)
        }
    }

    /// The responses that are complete and have not been delivered, and their measured tokens.
    var undelivered: (count: Int, tokenCount: Int) {
        let counts = (0..<nextNumber).compactMap { requests[$0]?.finishedCount }
        return (counts.count, counts.reduce(0, +))
    }
}
