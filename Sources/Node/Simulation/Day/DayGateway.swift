internal import MeshNode
internal import Primitives
internal import Tasks

/// The gateway of a simulated day, which runs an endless batch as a job of generation tasks, and
/// the books on the work that the cars do for it.
///
/// Work counts as delivered when it is done, and is taken back once it turns out to be lost.
final class DayGateway {
    /// What has become of one request so far.
    private struct Request {
        /// The measured tokens of the run that has given its correct response, if one has.
        var finishedCount: Int?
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
    private var tickets: [UInt64: (number: Int, promptCount: Int, responseCount: Int)] = [:]
    private var requests: [Int: Request] = [:]
    private var nextNumber = 0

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
        var time = Interval.zero
        while time < Self.turnTime, machine.node.backlogJobs.hasRoom(in: job) {
            let (promptCount, responseCount) = day.drawTokenCounts()
            let prompt =
                [nextNumber / Self.vocabularySize, nextNumber % Self.vocabularySize]
                + (2..<max(2, promptCount)).map { _ in world.random.below(Self.vocabularySize) }
            let task = GenerationTask(prompt: prompt, tokenLimit: responseCount)
            let ticket = machine.node.backlogJobs.submit(task, to: job, at: world.now)
            tickets[ticket] = (nextNumber, prompt.count, responseCount)
            requests[nextNumber] = Request()
            (nextNumber, time) = (nextNumber + 1, time + Self.requestTime)
        }
        day.report.gatewayTime = day.report.gatewayTime + time
        world.performEffects(of: index)
        world.after(Self.turnTime, on: index) { [unowned self] in turn() }
    }

    private func take(_ outcome: GenerationOutcome) {
        guard
            let (number, promptCount, responseCount) = tickets.removeValue(forKey: outcome.ticket),
            let request = requests.removeValue(forKey: number)
        else { return }
        let start = [number / Self.vocabularySize, number % Self.vocabularySize]
        guard outcome.response?.tokens == Self.response(to: start, count: responseCount) else {
            day.tally.move(Double(request.finishedCount ?? 0), from: .delivered, to: .repeated)
            if outcome.response == nil {
                day.report.failedCount += 1
            } else {
                day.report.wrongCount += 1
            }
            return
        }
        day.report.noteCompletion(promptCount: promptCount, responseCount: responseCount)
    }

    // MARK: the books

    func beginRun(of prompt: [Int]) -> Run {
        let number = Self.number(of: prompt)
        return Run(number: number, isCheck: requests[number]?.finishedCount != nil)
    }

    /// Books tokens that a car has computed.
    func charge(_ count: Int, to run: inout Run) {
        day.tally.move(Double(count), from: .repeated, to: run.isCheck ? .checks : .delivered)
        if world.now > day.measuredFrom { run.measuredCount += count }
    }

    /// Books the end of a run, which is lost unless it has given the first correct response.
    func end(_ run: Run, isRight: Bool) {
        guard !run.isCheck else { return }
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
