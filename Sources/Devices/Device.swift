import CDevice
import Primitives
import Runtime
import Synchronization
public import Tensors

/// An OpenCL device that computes matrix products. It has weights and nothing of any request, so
/// when it crashes or hangs the processor computes the same product, and no text is lost.
public final class Device: ProductDevice {
    private struct State {
        /// Nil after a failure, until `restartAt`.
        var process: DeviceProcess?
        var isPrepared = false
        var memory = DeviceMemory(byteLimit: .max)
        var byteLimit = Int.max
        var restartAt = Instant.origin
        var pause = DeviceSettings.restartPauses.lowerBound
        var productCount = 0
    }

    public let description: DeviceDescription
    private let state = Mutex(State())
    /// Nil while it is tried.
    private let trial = Mutex<DeviceTrial?>(nil)
    private let takesAll: Bool
    private let warn: @Sendable (String) -> Void

    /// Starts a device, and throws unless it proves to compute the processor's bits.
    ///
    /// - Parameter takesAll: also the products at which the processor is quicker.
    public init(
        _ description: DeviceDescription, byteLimit: Int, takesAll: Bool, beside level: KernelLevel,
        pool: some ParallelFor, warn: @escaping @Sendable (String) -> Void
    ) throws(DeviceError) {
        (self.description, self.takesAll, self.warn) = (description, takesAll, warn)
        try state.withLock { state throws(DeviceError) in
            let process = try DeviceProcess(
                program: description.program, number: description.number)
            do throws(DeviceError) { try process.run(.init(bored_device_prepare)) } catch {
                throw DeviceError(
                    "\(error) at its start \(process.text)".trimmingSpaces.description)
            }
            (state.process, state.isPrepared) = (process, true)
        }
        let passed = try DeviceTrial(of: self, beside: level, pool: pool)
        trial.withLock { $0 = passed }
        sweep()
        state.withLock { state in
            state.process?.patience = DeviceSettings.workPatience
            (state.byteLimit, state.productCount) = (byteLimit, 0)
            state.memory = DeviceMemory(byteLimit: byteLimit)
        }
    }

    public var speeds: [DeviceSpeed] { trial.withLock { $0?.speeds ?? [] } }
    /// Products that it has computed, and bytes of weights that it has.
    public var productCount: Int { state.withLock { $0.productCount } }
    public var byteCount: Int { state.withLock { $0.memory.byteCount } }
    public var processID: Int32? { state.withLock { $0.process?.id } }

    public func wants(_ matrix: PanelMatrix, rowCount: Int) -> Bool {
        takesAll || trial.withLock { $0?.isQuicker(at: matrix, rowCount: rowCount) ?? true }
    }

    public func multiply(_ product: DeviceProduct, isAbandoned: @Sendable () -> Bool) -> Bool {
        // Nobody waits for another thread's product.
        state.withLockIfAvailable { state in
            do throws(DeviceError) {
                guard let process = try ready(&state),
                    let slot = try state.memory.slot(
                        of: product.matrix, in: process, isAbandoned: isAbandoned)
                else { return false }
                try run(product, slot: slot, in: process, isAbandoned)
                state.productCount += 1
                return true
            } catch {
                rest(&state, after: error)
                return false
            }
        } ?? false
    }

    public func sweep() {
        state.withLock { state in
            guard let process = state.process, state.isPrepared else { return }
            do throws(DeviceError) { try state.memory.sweep(in: process) } catch {
                rest(&state, after: error)
            }
        }
    }

    /// Nil while the device rests or compiles its kernels; that is not waited for.
    private func ready(_ state: inout State) throws(DeviceError) -> DeviceProcess? {
        if state.process == nil, state.restartAt <= SystemClock.now() {
            state.process = try DeviceProcess(
                program: description.program, number: description.number)
            state.process?.patience = DeviceSettings.workPatience
            try state.process?.send(.init(bored_device_prepare))
        }
        if !state.isPrepared {
            state.isPrepared = try state.process?.reply(withinMilliseconds: 0) != nil
        }
        return state.isPrepared ? state.process : nil
    }

    private func rest(_ state: inout State, after error: DeviceError) {
        warn(
            "\(description.name) \(error): the processor computes for \(Int(state.pause.seconds)) s"
        )
        (state.process, state.isPrepared) = (nil, false)
        state.memory = DeviceMemory(byteLimit: state.byteLimit)
        state.restartAt = SystemClock.now() + state.pause
        state.pause = min(state.pause * 2, DeviceSettings.restartPauses.upperBound)
    }

    /// In commands that are short, and whose rows and results fit the shared memory.
    private func run(
        _ product: DeviceProduct, slot: Int, in process: DeviceProcess,
        _ isAbandoned: @Sendable () -> Bool
    ) throws(DeviceError) {
        let (matrix, width) = (product.matrix, PanelMatrix.panelWidth)
        let rowStep = min(
            product.rowCount, Limits.rowsPerStep, DeviceProcess.areaByteCount / product.rowByteCount
        )
        let seconds = trial.withLock { $0?.seconds(\.device, matrix, rowCount: rowStep) } ?? 0
        let commandCount = Int(seconds / DeviceSettings.commandSeconds) + 1
        let panelStep = min(
            (matrix.panelCount + commandCount - 1) / commandCount,
            DeviceProcess.areaByteCount / (4 * width * rowStep))
        for first in stride(from: 0, to: product.rowCount, by: rowStep) {
            let rowCount = min(rowStep, product.rowCount - first)
            for row in 0..<rowCount {
                // The steps were chosen so that rows and results lie within their areas.
                unsafe (process.given + row * product.rowByteCount).copyMemory(
                    from: product.row(first + row), byteCount: product.rowByteCount)
            }
            for panel in stride(from: 0, to: matrix.panelCount, by: panelStep) where !isAbandoned()
            {
                let panelCount = min(panelStep, matrix.panelCount - panel)
                var order = bored_device_order(
                    bored_device_multiply, slot: slot, offset: panel * matrix.panelByteCount)
                order.format = UInt32(matrix.format.rawValue - 1)
                (order.input_count, order.panel_size) = (
                    UInt32(matrix.inputCount), UInt32(matrix.panelByteCount)
                )
                order.panel_count = UInt32(panelCount)
                (order.row_count, order.row_stride) = (
                    UInt32(rowCount), UInt32(product.rowByteCount)
                )
                try process.run(order, isAbandoned: isAbandoned)
                let count = min(panelCount * width, matrix.outputCount - panel * width)
                for row in 0..<rowCount {
                    unsafe UnsafeMutableRawPointer(
                        product.results(ofRow: first + row) + panel * width
                    )
                    .copyMemory(
                        from: process.made + 4 * row * panelCount * width, byteCount: 4 * count)
                }
            }
        }
    }
}
