import CDevice
import Glibc
import Platform
public import Primitives
import Synchronization
public import Tensors

/// A GPU's measured peak memory bandwidth and arithmetic throughput.
public struct DeviceLimits: Hashable, Sendable {
    public let bytesPerSecond: Double
    public let multiplyAddsPerSecond: Double
}

/// An OpenCL device that computes layers. It holds only copies of weights and caches, so if it
/// crashes or hangs, the CPU takes over and no request is lost.
public final class Device: ComputeDevice {
    /// The child process that drives a GPU, and the record of the GPU's memory. Locked for as long
    /// as work runs on the GPU.
    private struct State {
        /// The child process that drives the GPU; nil from a failure until the process is
        /// restarted.
        var process: DeviceProcess?
        var isPrepared = false
        var memory: DeviceMemory
        var byteLimit = Int.max
        var restartAt = Instant.origin
        var pause = Backoff(DeviceSettings.restartPauses)
        /// The failure that last took the GPU offline.
        var fault: DeviceError?
    }

    /// The GPU's status and counters, which other threads read and write without waiting for the
    /// work running on it.
    private struct Shared {
        var workedAt = Instant.origin
        var isPaused = false
        var byteCount = 0
        var productCount = 0
        var blockCount = 0
        var declinedCount = 0
        var wantedByteLimit: Int?
        var weightByteLimit = 0
        /// The bytes of weights that have no room in main memory.
        var reliedByteCount = 0
        /// Since when the GPU has been offline; nil while it works.
        var failedAt: Instant?
        /// The file with the weights that the CPU last read in the GPU's place.
        weak var borrowedFile: MappedFile?
        /// The weight formats that stay on the CPU because their GPU kernels failed to compile or
        /// failed their self-test, each with the reason.
        var refusals: [WeightFormat: DeviceError] = [:]
    }

    public let description: DeviceDescription
    private let state: Mutex<State>
    private let shared = Mutex(Shared())
    /// The results of the GPU's startup self-test; nil while the test runs.
    private let trial = Mutex<DeviceSelfTest?>(nil)
    private let takesAll: Bool
    private let level: KernelLevel
    private let buildPatience: Interval
    private let warn: @Sendable (String) -> Void

    /// Starts a device. Throws unless the self-test shows its results to be bit-identical to the
    /// CPU's.
    ///
    /// - Parameters:
    ///   - takesAll: also offloads work at which the CPU is faster.
    ///   - patience: how long the driver may take for one step of compiling or testing kernels; nil
    ///     for the default.
    public init(
        _ description: DeviceDescription, byteLimit: Int, takesAll: Bool, beside level: KernelLevel,
        pool: some ParallelFor, patience: Interval? = nil,
        warn: @escaping @Sendable (String) -> Void
    ) throws(DeviceError) {
        (self.description, self.takesAll, self.warn) = (description, takesAll, warn)
        (self.level, buildPatience) = (level, patience ?? DeviceSettings.buildPatience)
        guard description.memoryByteCount > 0 else { throw DeviceError("reports no memory") }
        let process = try DeviceProcess(description)
        process.patience = buildPatience
        process.deadline = SystemClock.now() + DeviceSettings.startTime
        try process.compile(.init(bored_device_prepare))
        var memory = description.emptyMemory(byteLimit: .max)
        let proof = MatmulProof(
            work: DeviceWork(process: process, pool: pool, trial: nil), level: level)
        for format in DeviceSelfTest.formats + [DeviceProof.format] {
            try proof.check(format, &memory)
            process.provenFormats.insert(format)
        }
        let passed = try DeviceSelfTest(proof, isGraphicsCard: description.isGraphicsCard, &memory)
        state = Mutex(State(process: process, isPrepared: true, memory: memory))
        let outcome = Result { () throws(DeviceError) in
            try DeviceProof(device: self, level: level, pool: pool).check()
        }
        sweep()
        if let fault = state.withLock({ $0.fault }) { throw fault.adding("during its self-test") }
        try outcome.get()
        trial.withLock { $0 = passed }
        shared.withLock { ($0.productCount, $0.blockCount) = (0, 0) }
        (process.patience, process.deadline) = (DeviceSettings.workPatience, .never)
        state.withLock { state in
            state.byteLimit = min(byteLimit, description.memoryByteCount)
            state.memory = description.emptyMemory(byteLimit: byteLimit)
            publish(state)
        }
    }

    /// Compiles and tests the GPU's matmul kernels for every weight format ahead of their first
    /// use. Stops at the first failure and returns it.
    public func testAllFormats() -> DeviceError? {
        _ = work(SerialFor()) { state, work throws(DeviceError) in
            try prove(WeightFormat.allCases, work, &state.memory) ? 1 : 0
        }
        return shared.withLock { $0.refusals.values.first }
    }

    public var speeds: [DeviceSpeed] { trial.withLock { $0?.speeds ?? [] } }
    /// How many individual matmuls, and how many whole transformer blocks, the GPU has computed.
    public var productCount: Int { shared.withLock { $0.productCount } }
    public var blockCount: Int { shared.withLock { $0.blockCount } }
    /// How many matmuls the GPU has left to the CPU.
    var declinedCount: Int { shared.withLock { $0.declinedCount } }
    /// The size in bytes of the weights and KV caches in GPU memory.
    public var byteCount: Int { shared.withLock { $0.byteCount } }
    public var processID: Int32? { state.withLock { $0.process?.id } }
    /// How many requests the GPU's current child process has been sent.
    public var roundTripCount: Int { state.withLock { $0.process?.roundTripCount ?? 0 } }
    var workedAt: Instant { shared.withLock { $0.workedAt } }

    /// Whether the GPU is paused, in which case all work runs on the CPU.
    var isPaused: Bool {
        get { shared.withLock { $0.isPaused } }
        set { shared.withLock { $0.isPaused = newValue } }
    }

    /// Limits how much GPU memory the node uses, immediately or once the GPU's current work ends.
    package func limitMemory(to byteLimit: Int) {
        shared.withLock { $0.wantedByteLimit = byteLimit }
        state.withLockIfAvailable { state in attempt(&state) { _, _ in } }
    }

    private func wants(_ batch: [(matrix: PanelMatrix, rowCount: Int)]) -> Bool {
        let refusals = shared.withLock { $0.refusals }
        guard batch.allSatisfy({ refusals[$0.matrix.format] == nil }) else { return false }
        return takesAll || isReliedOn || trial.withLock { $0?.isQuicker(at: batch) ?? true }
    }

    /// Whether the GPU may multiply by weights of these formats. Compiles and tests the kernels of
    /// those that are new. A format that fails stays on the CPU from then on.
    private func prove(
        _ formats: [WeightFormat], _ work: DeviceWork, _ memory: inout DeviceMemory
    ) throws(DeviceError) -> Bool {
        let process = work.process
        for format in formats where !process.provenFormats.contains(format) {
            guard shared.withLock({ $0.refusals[format] == nil }) else { return false }
            process.patience = buildPatience
            defer { process.patience = DeviceSettings.workPatience }
            do throws(DeviceError) {
                try MatmulProof(work: work, level: level).check(format, &memory)
                process.provenFormats.insert(format)
            } catch {
                // A step that was cut short for the owner says nothing about the kernels.
                guard !work.pool.isAbandoned else { throw error }
                shared.withLock { $0.refusals[format] = error }
                warn("\(format.name) weights stay on the CPU: \(description.name) \(error)")
                guard process.isAnswering else { throw error }
                try memory.sweep(in: process)
                return false
            }
        }
        return true
    }

    public func multiply(_ products: [PreparedProduct], pool: any ParallelFor) -> [PreparedProduct]
    {
        var rest = products
        defer {
            shared.withLock { [count = rest.count] in $0.declinedCount += count }
            borrow(rest.first?.matrix)
        }
        guard wants(products.map { ($0.matrix, $0.rowCount) }) else { return rest }
        _ = work(pool) { state, work throws(DeviceError) in
            guard try prove(products.map(\.matrix.format), work, &state.memory) else { return 0 }
            var batch = try ProductBatch(products, work, &state.memory)
            let taken = batch.products
            // The few that fit may not be worth a round trip.
            guard wants(taken.map { ($0.matrix, $0.rowCount) }) else { return 0 }
            try batch.run(&state.memory)
            rest = batch.declined
            shared.withLock { $0.productCount += taken.count }
            return taken.count
        }
        return rest
    }

    public func preload(experts: [[PanelMatrix]], usedCount: Int, pool: any ParallelFor) {
        guard wants(experts.prefix(usedCount).joined().map { ($0, 1) }) else { return }
        _ = work(pool) { state, work throws(DeviceError) in
            for matrix in experts.joined() {
                guard try prove([matrix.format], work, &state.memory),
                    try state.memory.slot(of: matrix, work) != nil
                else {
                    // If the driver has refused memory, free some for self-tests and batches.
                    try state.memory.limit(to: state.memory.byteLimit, in: work.process)
                    break
                }
            }
            return 0
        }
    }

    public func run(_ step: DeviceStep, pool: any ParallelFor, next: () -> [DeviceOperation]?)
        -> Int
    {
        work(pool) { state, work throws(DeviceError) in
            var blocks = DeviceBlocks(step, work, level: level)
            while let block = next(), wants(block.flatMap(\.matrices).map { ($0, step.rowCount) }),
                try prove(block.flatMap(\.matrices).map(\.format), work, &state.memory),
                try blocks.add(block, &state.memory)
            {}
            if blocks.count > 0 { try blocks.run(&state.memory) }
            shared.withLock { [count = blocks.count] in $0.blockCount += count }
            return blocks.count
        }
    }

    public func sweep() {
        state.withLock { state in
            attempt(&state) { state, process throws(DeviceError) in
                try state.memory.sweep(in: process)
                if isReliedOn { state.memory.releaseHostPages() }
            }
        }
    }

    /// Measures the OpenCL device's peak memory bandwidth and multiply-add rate, which no kernel
    /// can exceed. Takes a few seconds on a CPU device, less on a GPU.
    public func probe() throws(DeviceError) -> DeviceLimits {
        let (byteCount, itemCount) = (description.isGraphicsCard ? 512 << 20 : 128 << 20, 1 << 18)
        let roundCount = description.isGraphicsCard ? 1_024 : 32
        let weights = PanelMatrix(
            bytes: WeightBytes(byteCount: byteCount) { _ in }, byteOffset: 0,
            outputCount: byteCount / 8_192, inputCount: 4_096)
        var seconds = [Double.infinity, .infinity]
        _ = work(SerialFor()) { state, work throws(DeviceError) in
            guard let slot = try state.memory.slot(of: weights, work) else { return 0 }
            try state.memory.reserveWork(byteCount: 64 * (1 + itemCount), in: work.process)
            var commands = CommandList(work.process, pool: work.pool)
            for turn in 0..<10 {
                let start = SystemClock.now()
                try commands.launch(
                    turn % 2 == 0 ? bored_device_probe_reading : bored_device_probe_multiplying,
                    slots: (slot, 0), [turn % 2 == 0 ? byteCount / 16 : roundCount],
                    width: itemCount)
                try commands.flush()
                seconds[turn % 2] = min(seconds[turn % 2], SystemClock.now().since(start).seconds)
            }
            return 1
        }
        guard seconds.allSatisfy(\.isFinite) else { throw DeviceError("failed during a benchmark") }
        return DeviceLimits(
            bytesPerSecond: Double(byteCount) / seconds[0],
            multiplyAddsPerSecond: Double(64 * roundCount * itemCount) / seconds[1])
    }

    /// Runs `body` on the GPU and returns its count of completed matmuls or transformer blocks; 0
    /// if the GPU is unavailable or fails.
    private func work(
        _ pool: any ParallelFor, _ body: (inout State, DeviceWork) throws(DeviceError) -> Int
    ) -> Int {
        waitOutMeasurement(pool)
        guard !isPaused else { return 0 }
        func run(_ state: inout State) -> Int {
            var count = 0
            attempt(&state, mayStart: true) { state, process throws(DeviceError) in
                let work = DeviceWork(process: process, pool: pool, trial: trial.withLock { $0 })
                shared.withLock { $0.workedAt = .never }
                defer { shared.withLock { $0.workedAt = SystemClock.now() } }
                count = try body(&state, work)
            }
            return count
        }
        // Wait for another thread's work only if the CPU would have to read the weights from disk.
        if isReliedOn { return state.withLock { run(&$0) } }
        return state.withLockIfAvailable { run(&$0) } ?? 0
    }

    /// Calls `body` if the GPU is ready. If that fails, takes the GPU offline for a while, so that
    /// work falls back to the CPU.
    private func attempt(
        _ state: inout State, mayStart: Bool = false,
        _ body: (inout State, DeviceProcess) throws(DeviceError) -> Void
    ) {
        do throws(DeviceError) {
            guard mayStart || state.isPrepared, let process = try ready(&state) else { return }
            if let limit = shared.withLock({ $0.wantedByteLimit.take() }) {
                try state.memory.limit(to: min(limit, state.byteLimit), in: process)
            }
            state.memory.reliedByteCount = shared.withLock { $0.reliedByteCount }
            try body(&state, process)
        } catch {
            if error != .abandoned { rest(&state, after: error) }
        }
        publish(state)
    }

    private func publish(_ state: State) {
        let (byteCount, limit) = (state.memory.byteCount, state.memory.weightByteLimit)
        let isOnline = state.isPrepared
        shared.withLock { shared in
            shared.byteCount = byteCount
            if isOnline { shared.weightByteLimit = limit }
            shared.failedAt = isOnline ? nil : shared.failedAt ?? SystemClock.now()
        }
    }

    /// The child process that drives the GPU, restarted if that is due; nil while it is offline or
    /// compiling its kernels. Does not wait.
    private func ready(_ state: inout State) throws(DeviceError) -> DeviceProcess? {
        if state.process == nil, state.restartAt <= SystemClock.now() {
            state.process = try DeviceProcess(description)
            state.restartAt = SystemClock.now()
            try state.process?.send(.init(bored_device_prepare))
        }
        if let process = state.process, !state.isPrepared {
            state.isPrepared = try process.reply(withinMilliseconds: 0) != nil
            guard state.isPrepared || SystemClock.now() < state.restartAt + buildPatience else {
                throw DeviceError.silent.adding("after a restart")
            }
        }
        return state.isPrepared ? state.process : nil
    }

    private func rest(_ state: inout State, after error: DeviceError) {
        (state.process, state.isPrepared, state.fault) = (nil, false, error)
        state.memory = description.emptyMemory(byteLimit: state.byteLimit)
        // A failure during startup is final, and the initializer reports it.
        guard trial.withLock({ $0 != nil }) else {
            state.restartAt = .never
            return
        }
        // Rare failures must not add up to an outage that moves layers.
        if SystemClock.now().since(state.restartAt) > DeviceSettings.restartPauses.upperBound {
            state.pause.reset()
        }
        warn(
            "\(description.name) \(error): falling back to the CPU for "
                + "\(Int(state.pause.wait.seconds)) s"
        )
        state.restartAt = SystemClock.now() + state.pause.next()
    }
}

/// A GPU that holds weights for which main memory has no room. Their originals are mapped files, so
/// the CPU can still take over, at the speed of the page cache or the disk.
extension Device {
    public var capacity: Int? { capacity(at: SystemClock.now()) }

    package func capacity(at now: Instant) -> Int? {
        guard description.hasOwnMemory else { return nil }
        return shared.withLock { shared in
            let isLost = now.since(shared.failedAt ?? now) >= DeviceSettings.outageTime
            // Placement can't tell which models have a format that stays on the CPU.
            return isLost || !shared.refusals.isEmpty ? 0 : shared.weightByteLimit
        }
    }

    public func rely(forByteCount byteCount: Int) {
        shared.withLock { $0.reliedByteCount = byteCount }
        // A node without work must also notice that its driver has died, and restart it.
        state.withLockIfAvailable { state in
            do throws(DeviceError) {
                _ = try ready(&state)?.reply(withinMilliseconds: 0)
            } catch {
                rest(&state, after: error)
            }
            publish(state)
        }
    }

    private var isReliedOn: Bool { shared.withLock { $0.reliedByteCount > 0 } }

    /// Notes that the CPU reads a matrix. If the GPU is unavailable, releases the pages of the
    /// layer before it, so that the GPU's weights pass through main memory one layer at a time.
    private func borrow(_ matrix: PanelMatrix?) {
        let isUnavailable = shared.withLock { $0.isPaused || $0.failedAt != nil }
        let file = isUnavailable && isReliedOn ? matrix?.bytes.owner as? MappedFile : nil
        let previous = shared.withLock { exchange(&$0.borrowedFile, with: file) }
        if previous !== file { previous?.forgetPages() }
    }

    /// Sits out the pause in which other programs' load is measured, which is quicker than reading
    /// the weights from disk.
    private func waitOutMeasurement(_ pool: any ParallelFor) {
        while isPaused, isReliedOn, !pool.isAbandoned,
            SystemClock.now().since(workedAt) < DeviceSettings.quietPatience
        {
            usleep(1_000 * UInt32(DeviceSettings.lookMilliseconds))
        }
    }
}

extension DeviceDescription {
    fileprivate func emptyMemory(byteLimit: Int) -> DeviceMemory {
        DeviceMemory(
            byteLimit: min(byteLimit, memoryByteCount), bufferByteLimit: bufferByteLimit,
            isSeparate: hasOwnMemory)
    }
}

extension DeviceOperation {
    fileprivate var matrices: [PanelMatrix] {
        if case .multiply(let matrices, _, _) = self { matrices } else { [] }
    }
}
