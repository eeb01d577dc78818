import TestFigures
import TestVectors
import Testing
import Transformers

/// Tests what speculative decoding gains and costs, in virtual time, with recorded drafts.
@Suite struct SpeculationTests {
    private struct Records: Decodable {
        var greedy: [[Int]]
        var greedyByLarger: [[Int]]
        var sampled: [[Int]]
    }

    private let records: Records

    init() throws { records = try VectorFiles.load(Records.self, "drafts.json") }

    @Test(arguments: [TimedChain.internet, .wifi])
    func `several steps in flight beat one`(chain: TimedChain) throws {
        var single = chain
        single.conditions.isPipelined = false
        let (pipelined, plain) = (try chain.run(records.greedy), try single.run(records.greedy))
        #expect(pipelined.speedup > 2.5 && pipelined.stepsInFlight > 2)
        #expect(plain.speedup > 1.8 && plain.stepsInFlight == 1)
        #expect(pipelined.speedup > 1.1 * plain.speedup)
        let sampled = try chain.run(records.sampled)
        #expect(sampled.speedup > 2)
        show(chain.stageCount, "stages: greedy", pipelined, "one step", plain, "sampled", sampled)
    }

    @Test(arguments: [TimedChain.internet, .wifi])
    func `a better drafter nearly triples the speed`(chain: TimedChain) throws {
        let outcome = try chain.run(records.greedyByLarger)
        show(chain.stageCount, "stages: larger drafter", outcome)
        #expect(outcome.speedup >= 2.8)
    }

    @Test(arguments: [TimedChain.internet, .wifi])
    func `steps that repeat their drafts still beat one at a time`(chain: TimedChain) throws {
        var (repeating, single) = (chain, chain)
        (repeating.conditions.repeatsDrafts, single.conditions.isPipelined) = (true, false)
        let outcome = try repeating.run(records.greedy)
        show(chain.stageCount, "stages: recurrent", outcome)
        #expect(outcome.speedup > (try single.run(records.greedy).speedup))
        #expect(outcome.stepsInFlight > 2)
        #expect(try outcome.waste > chain.run(records.greedy).waste)
        repeating.conditions.wasteLimit = 0.25
        #expect(try repeating.run(records.greedy).waste <= 0.25)
    }

    /// One step of sixteen tokens would leave all stages but one idle.
    @Test(arguments: [TimedChain.internet, .wifi])
    func `a predictable passage is spread over the stages`(chain: TimedChain) throws {
        var single = chain
        single.conditions.isPipelined = false
        let record = [Array(repeating: 99, count: 200)]
        #expect(try chain.run(record).speedup > 1.25 * single.run(record).speedup)
    }

    @Test(arguments: [300.0, 3_000, 100_000])
    func `prompt lookup stands in for a drafter that is slower than the chain`(draftTime: Double)
        throws
    {
        var chain = TimedChain.internet
        (chain.draftTime, chain.isCopied) = (draftTime, true)
        #expect(try chain.run([Array(repeating: 90, count: 200)]).speedup > 4)
    }

    @Test func `one computer gains too`() throws {
        #expect(try TimedChain.alone.run(records.greedy).speedup > 1.3)
    }

    @Test(.slow, arguments: [TimedChain.internet, .wifi, .alone], [5, 50, 99])
    func `a useless drafter costs at most 3%, however confident`(chain: TimedChain, percent: Int)
        throws
    {
        for count in [80, 1_000] {
            #expect(try chain.run([Array(repeating: -percent, count: count)]).speedup >= 0.97)
        }
    }

    @Test func `drafting resumes after a passage that it could not predict`() throws {
        let record = Array(repeating: -80, count: 100) + Array(repeating: 80, count: 400)
        #expect(try TimedChain.internet.run([record]).speedup > 2.5)
        #expect(try TimedChain.alone.run([record]).speedup > 1.4)
    }

    @Test func `drafts are left alone where a token costs as much as a step`() throws {
        var chain = TimedChain.alone
        chain.rowTime = chain.stepTime
        #expect(try chain.run([Array(records.greedy.joined())]).speedup >= 0.97)
    }

    @Test(arguments: [0, 0.25])
    func `rejected drafts stay within their limit`(limit: Double) throws {
        var chain = TimedChain.internet
        #expect(try chain.run(records.greedy).waste > 0.25)
        chain.conditions.wasteLimit = limit
        let outcome = try chain.run(records.greedy)
        #expect(outcome.waste <= limit && (outcome.speedup > 1.3) == (limit > 0))
    }

    @Test func `stages that serve sixteen requests get no drafts`() throws {
        var chain = TimedChain.wifi
        chain.conditions.requestCount = 16
        let outcome = try chain.run(records.greedy)
        #expect(outcome.waste == 0 && outcome.questionCount == 0)
    }

    @Test func `two requests on a slow chain still gain`() throws {
        var chain = TimedChain.internet
        chain.conditions.requestCount = 2
        #expect(try chain.run(records.greedy).speedup > 1.5)
    }
}
