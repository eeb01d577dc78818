public import Adapters
import Primitives

/// The settings that, with the model and the examples, determine every bit of a run's adapter.
public struct TrainingSettings: Hashable, Sendable {
    public enum Length: Hashable, Sendable {
        case steps(Int)
        /// A number of passes over the training examples.
        case epochs(Int)
    }

    public var length = Length.epochs(2)
    /// The number of examples in one optimizer step.
    public var batchSize = 8
    /// The number of tasks that a batch is divided into, whatever the number of workers.
    public var taskCount = 4
    /// The number of steps that a task takes by itself. With 1, tasks return gradients.
    public var localStepCount = 1
    /// The peak of the learning rate.
    public var learningRate: Float = 5e-4
    public var rank = 8
    public var alpha: Float = 16
    public var targets = Set(AdapterTarget.allCases)
    /// The number of examples that only measure progress, or nil for 5% but at most 32.
    public var heldOutCount: Int?
    public var seed: UInt64 = 0

    public init() {}
}

/// Decides which examples each task of a run gets, and at which learning rate. Any round can be
/// planned without the earlier ones, which is how a run resumes.
public struct TrainingPlan: Sendable {
    public let settings: TrainingSettings
    public let training: [TrainingExample]
    public let heldOut: [TrainingExample]
    /// The order of the examples in the epoch that was planned last.
    private var shuffled: (epoch: Int, order: [Int])?

    /// Splits off the held-out examples, but leaves at least one group to train on.
    ///
    /// - Parameter groups: A number for each example. Neighbors with the same number, such as the
    ///   turns of one chat, stay on the same side.
    public init(_ settings: TrainingSettings, examples: [TrainingExample], groups: [Int]) {
        precondition(!examples.isEmpty && examples.count == groups.count)
        let starts = groups.indices.filter { $0 == 0 || groups[$0] != groups[$0 - 1] }
        let ranges = zip(starts, starts.dropFirst() + [groups.count]).map { $0..<$1 }
        let wanted = settings.heldOutCount ?? min(32, examples.count / 20)
        var (isHeldOut, count) = ([Bool](repeating: false, count: examples.count), 0)
        for group in Self.permutation(of: ranges.count, settings.seed, stream: 1).dropLast()
        where count < wanted {
            for index in ranges[group] { isHeldOut[index] = true }
            count += ranges[group].count
        }
        self.settings = settings
        training = examples.indices.filter { !isHeldOut[$0] }.map { examples[$0] }
        heldOut = examples.indices.filter { isHeldOut[$0] }.map { examples[$0] }
    }

    /// Plans a run whose held-out examples come from a file of their own.
    public init(
        _ settings: TrainingSettings, training: [TrainingExample], heldOut: [TrainingExample]
    ) {
        precondition(!training.isEmpty)
        (self.settings, self.training, self.heldOut) = (settings, training, heldOut)
    }

    /// A generator for one purpose: 0 is the initial adapter, 1 the split, and the rest the epochs.
    static func random(_ seed: UInt64, stream: Int) -> SeededRandom {
        var parent = SeededRandom(seed: seed)
        var child = SeededRandom(seed: parent.next() &+ UInt64(stream))
        return child.split()
    }

    /// A Fisher-Yates shuffle. The standard library's may change between versions of Swift.
    private static func permutation(of count: Int, _ seed: UInt64, stream: Int) -> [Int] {
        var (order, random) = (Array(0..<count), random(seed, stream: stream))
        for index in order.indices.reversed() { order.swapAt(index, random.below(index + 1)) }
        return order
    }

    // MARK: steps

    /// The last batch of an epoch may be smaller than the others.
    public var stepsPerEpoch: Int { (training.count - 1) / settings.batchSize + 1 }

    public var stepCount: Int {
        switch settings.length {
        case .steps(let count): count
        case .epochs(let count): count * stepsPerEpoch
        }
    }

    /// The learning rate rises linearly over the first 5% of the steps, and then falls toward zero.
    public func learningRate(at step: Int) -> Float {
        let warmup = (stepCount + 19) / 20
        let share =
            step < warmup
            ? Double(step + 1) / Double(warmup)
            : Double(stepCount - step) / Double(stepCount - warmup + 1)
        return Float(Double(settings.learningRate) * share)
    }

    /// The examples of a step, counted from 0.
    public mutating func batch(at step: Int) -> [TrainingExample] {
        let (epoch, index) = step.quotientAndRemainder(dividingBy: stepsPerEpoch)
        if shuffled?.epoch != epoch {
            shuffled = (
                epoch, Self.permutation(of: training.count, settings.seed, stream: 2 + epoch)
            )
        }
        let order = shuffled?.order ?? []
        return order[(index * settings.batchSize)...].prefix(settings.batchSize).map {
            training[$0]
        }
    }

    // MARK: tasks

    /// The steps of the round that starts at `step`.
    public func steps(ofRoundAt step: Int) -> Range<Int> {
        step..<min(stepCount, step + settings.localStepCount)
    }

    /// The tasks of the round that starts at `step`, in the order in which their results are added.
    public mutating func tasks(ofRoundAt step: Int) -> [TrainingWork] {
        let count = settings.taskCount
        guard settings.localStepCount > 1 else {
            return Self.divide(batch(at: step), into: count).map(TrainingWork.gradient)
        }
        var tasks = [[TrainingWork.Step]](repeating: [], count: count)
        for step in steps(ofRoundAt: step) {
            for (index, share) in Self.divide(batch(at: step), into: count).enumerated() {
                tasks[index].append(.init(examples: share, learningRate: learningRate(at: step)))
            }
        }
        return tasks.filter { !$0.isEmpty }.map(TrainingWork.localSteps)
    }

    /// The tasks that compute the held-out loss.
    public var heldOutTasks: [TrainingWork] {
        // A share exceeds the mean by less than one example.
        let room = Limits.trainingTaskTokenCount - Limits.exampleTokenCount
        let count = max(settings.taskCount, heldOut.tokenCount / room + 1)
        return Self.divide(heldOut, into: count).map(TrainingWork.loss)
    }

    /// The number of steps between two measurements of the held-out loss. They take about 5% of a
    /// long run's time.
    public var heldOutInterval: Int {
        max(1, stepCount / 20, 8 * heldOut.count / settings.batchSize)
    }

    /// An upper bound on the tokens in any task of a round.
    public var taskTokenCountMaximum: Int {
        let longest = training.map(\.ids.count).sorted(by: >).prefix(settings.batchSize)
        let (sum, count) = (longest.reduce(0, +), settings.taskCount)
        let share = min(sum, (sum + (count - 1) * longest[0]) / count)
        return share * min(stepCount, settings.localStepCount)
    }

    /// Divides examples into at most `count` shares of about equal size: longest first, each goes
    /// to the first of the smallest shares.
    private static func divide(_ examples: [TrainingExample], into count: Int)
        -> [[TrainingExample]]
    {
        var shares = [[TrainingExample]](repeating: [], count: min(count, examples.count))
        var sizes = shares.map { _ in 0 }
        let order = examples.indices.sorted {
            (examples[$1].ids.count, $0) < (examples[$0].ids.count, $1)
        }
        for index in order {
            let smallest = sizes.indices.min { sizes[$0] < sizes[$1] } ?? 0
            shares[smallest].append(examples[index])
            sizes[smallest] += examples[index].ids.count
        }
        return shares
    }
}
