import Adapters
import Primitives
import Tensors
import Testing
import Training
import Transformers

/// Tests how a run divides its examples, and how its state advances and resumes.
@Suite struct PlanTests {
    /// Examples whose first token is their number.
    private func examples(_ count: Int, _ random: inout SeededRandom) -> [TrainingExample] {
        (0..<count).map {
            TrainingExample(ids: [$0] + (0...random.below(90)), targets: [1..<2])
        }
    }

    @Test(arguments: 0..<30 as Range<UInt64>)
    func `each epoch trains on every example once, and never on a held-out one`(seed: UInt64) {
        var (random, settings) = (SeededRandom(seed: seed), TrainingSettings())
        (settings.seed, settings.batchSize) = (seed, 1 + random.below(12))
        settings.taskCount = 1 + random.below(settings.batchSize)
        (settings.localStepCount, settings.heldOutCount) = (1 + random.below(3), random.below(9))
        let all = examples(1 + random.below(60), &random)
        var plan = TrainingPlan(settings, examples: all, groups: all.indices.map { $0 / 2 })
        let heldOut = plan.heldOutTasks.flatMap(\.examples).map { $0.ids[0] }
        var counts = all.map { _ in 0 }
        for step in stride(from: 0, to: plan.stepCount, by: settings.localStepCount) {
            let tasks = plan.tasks(ofRoundAt: step)
            #expect((1...settings.taskCount).contains(tasks.count))
            #expect(tasks.allSatisfy { $0.examples.tokenCount <= plan.taskTokenCountMaximum })
            for example in tasks.flatMap(\.examples) { counts[example.ids[0]] += 1 }
        }
        #expect(!plan.training.isEmpty && heldOut.count == plan.heldOut.count)
        #expect(counts == all.indices.map { heldOut.contains($0) ? 0 : 2 })
        let partners: [Int] = heldOut.map { $0 ^ 1 }.filter { $0 < all.count }
        #expect(partners.allSatisfy(heldOut.contains))
    }

    @Test func `the order differs between epochs and seeds, and tasks are balanced`() {
        var (random, settings) = (SeededRandom(seed: 1), TrainingSettings())
        settings.batchSize = 40
        let all = examples(400, &random)
        var plan = TrainingPlan(settings, examples: all, groups: Array(all.indices))
        settings.seed = 1
        var other = TrainingPlan(settings, examples: all, groups: Array(all.indices))
        #expect(plan.heldOut.count == 20 && plan.heldOut != other.heldOut)
        #expect(plan.batch(at: 0) != other.batch(at: 0))
        #expect(plan.batch(at: 0) != plan.batch(at: plan.stepsPerEpoch))
        let sizes = plan.tasks(ofRoundAt: 0).map(\.examples.tokenCount).sorted()
        #expect(sizes.count == 4 && sizes[3] - sizes[0] < sizes[0] / 20)
    }

    @Test func `the learning rate warms up and decays without reaching zero`() {
        var (random, settings) = (SeededRandom(seed: 1), TrainingSettings())
        (settings.length, settings.learningRate) = (.steps(42), 1)
        let plan = TrainingPlan(settings, examples: examples(1, &random), groups: [0])
        let expected: [Float] = [0.333_333_34, 1, 0.975, 0.025]
        #expect([0, 2, 3, 41].map(plan.learningRate) == expected)
    }

    @Test(arguments: [1, 3]) func `a run that resumes after every round ends the same`(local: Int)
        throws
    {
        var fixture = try TrainingFixture(lengths: [9, 12, 5, 8, 20, 7, 6, 11, 10])
        var settings = TrainingSettings()
        (settings.length, settings.batchSize, settings.taskCount) = (.steps(11), 3, 2)
        (settings.heldOutCount, settings.learningRate, settings.localStepCount) = (1, 0.01, local)
        let (shape, groups) = (fixture.model.shape, Array(fixture.examples.indices))
        func train(resumes: Bool) throws -> TrainingState {
            var plan = TrainingPlan(settings, examples: fixture.examples, groups: groups)
            var state = TrainingState(settings, shape: shape)
            func results(_ tasks: [TrainingWork]) throws -> [TrainingState.TaskResult] {
                fixture.adapter = state.adapter
                return try tasks.map { try fixture.run($0) }
                    .map { ($0.loss, try #require(BFloat16Array.encode($0.numbers))[...]) }
            }
            while true {
                if state.needsHeldOutLoss(plan) {
                    state.recordHeldOut(try results(plan.heldOutTasks), plan)
                }
                guard state.step < plan.stepCount else { return state }
                let tasks = plan.tasks(ofRoundAt: state.step)
                state.finishRound(tasks, try results(tasks), plan)
                guard resumes else { continue }
                var writer = ByteWriter()
                state.write(into: &writer)
                var reader = ByteReader(writer.bytes)
                plan = TrainingPlan(settings, examples: fixture.examples, groups: groups)
                state = TrainingState(settings, shape: shape)
                try state.restore(from: &reader, plan)
            }
        }
        let (straight, resumed) = (try train(resumes: false), try train(resumes: true))
        #expect(straight.adapter.parameters == resumed.adapter.parameters)
        #expect(straight.history == resumed.history && straight.history.heldOut.last?.step == 11)
        let losses = straight.history.training.map(\.loss)
        #expect(losses[losses.count - 1] < losses[0] && !straight.history.hasDiverged)
    }

    @Test func `a spike is not divergence, but a lasting rise is`() {
        var history = LossHistory()
        history.heldOut = [.init(step: 0, loss: 3)]
        let losses: [Float] = [2, 9, 9, 9, 3] + Array(repeating: 4.5, count: 8)
        for (step, loss) in losses.enumerated() {
            #expect(!history.hasDiverged)
            history.training.append(.init(step: step + 1, loss: loss))
        }
        #expect(history.hasDiverged)
        #expect(history.smoothed(to: 3).map(\.step) == [5, 10, 13])
    }
}
