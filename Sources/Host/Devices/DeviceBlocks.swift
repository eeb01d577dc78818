import CDevice
import Tensors

/// Runs consecutive transformer blocks (attention or feed-forward) on a GPU. It first admits as
/// many blocks as fit in GPU memory, then translates their operations into commands. Activations
/// cross the bus once in each direction, as do new keys and values.
struct DeviceBlocks {
    private let work: DeviceWork
    private let step: DeviceStep
    /// The CPU's SIMD level, used to round the keys and values that the GPU returns before they are
    /// stored in the host's KV caches.
    private let level: KernelLevel
    private var operations: [DeviceOperation] = []
    /// The numbers of the GPU buffers with the weights and KV caches that the planned operations
    /// use, in order of use.
    private var slots: [Int] = []
    private var capacities: [Int] = []
    /// The size in floats of each region of the GPU's working memory: the activation buffers, then
    /// the quantized activations, the RoPE angles and the attention scratch space.
    private var sizes = Array(repeating: 0, count: DeviceRows.Buffer.allCases.count + 3)
    private var places: [Int] = []
    private(set) var count = 0
    private var (nextSlot, nextCapacity) = (0, 0)
    private var angles: [Float] = []

    private static let rounded = DeviceRows.Buffer.allCases.count
    private static let (angles, scratch) = (rounded + 1, rounded + 2)

    init(_ step: DeviceStep, _ work: DeviceWork, level: KernelLevel) {
        (self.step, self.work, self.level) = (step, work, level)
        sizes[DeviceRows.Buffer.hidden.rawValue] = step.rowCount * step.width
    }

    // MARK: admitting blocks

    /// Adds a transformer block to the next GPU run and uploads its weights. Returns false if it
    /// does not fit in GPU memory, after which no more may be added.
    mutating func add(
        _ block: [DeviceOperation], _ memory: inout DeviceMemory
    ) throws(DeviceError) -> Bool {
        guard fitsArea(step.width) else { return false }
        for operation in block where try !admit(operation, &memory) { return false }
        operations += block
        count += 1
        return true
    }

    private func fitsArea(_ width: Int) -> Bool {
        4 * step.rowCount * width <= DeviceProcess.areaByteCount
    }

    private mutating func admit(
        _ operation: DeviceOperation, _ memory: inout DeviceMemory
    ) throws(DeviceError) -> Bool {
        var vectors: [FloatVector?] = []
        switch operation {
        case .norm(_, let normed, let weight, let bias, _):
            need(normed)
            vectors = [weight, bias]
        case .multiply(let matrices, let rows, let results):
            need(results)
            need(step.rowCount * DeviceWork.roundedWidth(of: rows.width), in: Self.rounded)
            for matrix in matrices where try !keep(memory.slot(of: matrix, work)) { return false }
        case .addBias(let bias, _): vectors = [bias]
        case .activate(_, _, _, let results): need(results)
        case .rotate(_, _, let angles, _): need(angles.count, in: Self.angles)
        case .add, .scale: break
        case .attend(let attention):
            guard fitsArea(attention.keysAndValues.stride) else { return false }
            need(attention.results)
            need(DeviceSettings.attentionScratchCount, in: Self.scratch)
            vectors = [attention.sinks]
        }
        for vector in vectors {
            guard let vector else {
                slots.append(0)
                continue
            }
            guard try keep(memory.slot(of: vector, work)) else { return false }
        }
        guard case .attend(let attention) = operation else { return true }
        for part in attention.parts {
            let end = part.cache.count + part.rows.count
            guard end <= DeviceSettings.attentionScratchCount,
                let copy = try memory.slot(of: part.cache, positionCount: end, work)
            else { return false }
            slots.append(copy.slot)
            capacities.append(copy.capacity)
        }
        return true
    }

    private mutating func keep(_ slot: Int?) -> Bool {
        if let slot { slots.append(slot) }
        return slot != nil
    }

    private mutating func need(_ rows: DeviceRows) {
        need(step.rowCount * rows.stride, in: rows.buffer.rawValue)
    }

    private mutating func need(_ count: Int, in buffer: Int) {
        sizes[buffer] = max(sizes[buffer], count)
    }

    // MARK: running blocks

    /// Runs the transformer blocks that fit in GPU memory. The step's activations in host memory
    /// change only on success.
    mutating func run(_ memory: inout DeviceMemory) throws(DeviceError) {
        places = sizes.reduce(into: [0]) { $0.append($0[$0.count - 1] + ($1 + 63) / 64 * 64) }
        try memory.reserveWork(byteCount: 4 * places[sizes.count], in: work.process)
        var commands = CommandList(work.process, pool: work.pool)
        let (step, byteCount) = (step, 4 * step.rowCount * step.width)
        // The `hidden` buffer is at offset 0 and has the same size as the step's activations.
        unsafe try commands.write(byteCount: byteCount, at: 0) {
            unsafe $0.copyMemory(from: step.rows, byteCount: byteCount)
        }
        for operation in operations { try run(operation, &commands) }
        unsafe try commands.read(byteCount: byteCount, at: 0) {
            unsafe UnsafeMutableRawPointer(step.rows).copyMemory(from: $0, byteCount: byteCount)
        }
        try commands.flush()
        for case .attend(let attention) in operations {
            for part in attention.parts {
                part.cache.mirror?.positionCount = part.cache.count + part.rows.count
            }
        }
    }

    /// The two GPU kernel arguments that locate activations in the GPU's working memory: offset and
    /// row stride.
    private func numbers(_ rows: DeviceRows, from row: Int = 0) -> [Int] {
        [places[rows.buffer.rawValue] + rows.offset + row * rows.stride, rows.stride]
    }

    private mutating func takeSlot() -> Int {
        defer { nextSlot += 1 }
        return slots[nextSlot]
    }

    private mutating func run(
        _ operation: DeviceOperation, _ commands: inout CommandList
    ) throws(DeviceError) {
        let height = step.rowCount
        switch operation {
        case .norm(let rows, let normed, let weight, let bias, let epsilon):
            let own = [weight.count, Int(epsilon.bitPattern), bias == nil ? 0 : 1]
            try commands.launch(
                bored_device_norm, slots: (takeSlot(), takeSlot()),
                numbers(rows) + numbers(normed) + own, width: 64 * (rows.width / weight.count),
                height: height)
        case .multiply(let matrices, let rows, let results):
            try multiply(matrices, by: rows, to: results, &commands)
        case .add(let rows, let sums):
            try commands.launch(
                bored_device_add, numbers(rows) + numbers(sums) + [sums.width], width: sums.width,
                height: height)
        case .addBias(_, let sums):
            try commands.launch(
                bored_device_add, slots: (takeSlot(), 0), [0, 0] + numbers(sums) + [sums.width],
                width: sums.width, height: height)
        case .scale(let rows, let factor):
            try commands.launch(
                bored_device_scale, numbers(rows) + [rows.width, Int(factor.bitPattern)],
                width: rows.width, height: height)
        case .activate(let function, let rows, let factors, let results):
            let own = [rows.width, Int(function.code)] + (factors.map { numbers($0) } ?? [])
            try commands.launch(
                bored_device_activate, numbers(rows) + numbers(results) + own, width: rows.width,
                height: height)
        case .rotate(let rows, let headSize, let wanted, let style):
            // Most layers use the same RoPE angles, so upload them only when they change.
            if wanted != angles {
                angles = wanted
                unsafe try commands.write(byteCount: 4 * wanted.count, at: 4 * places[Self.angles])
                {
                    unsafe $0.copyMemory(from: wanted, byteCount: 4 * wanted.count)
                }
            }
            let (headCount, pairCount) = (rows.width / headSize, wanted.count / (2 * height))
            let own = [
                headCount, headSize, pairCount, style == .halves ? 1 : 0, places[Self.angles],
            ]
            try commands.launch(
                bored_device_turn, numbers(rows) + own, width: headCount * pairCount, height: height
            )
        case .attend(let attention): try attend(attention, &commands)
        }
    }

    private mutating func multiply(
        _ matrices: [PanelMatrix], by rows: DeviceRows, to results: DeviceRows,
        _ commands: inout CommandList
    ) throws(DeviceError) {
        let plain = DeviceWork.Rows(place: numbers(rows)[0], stride: rows.stride)
        let rounded = DeviceWork.Rows(
            place: places[Self.rounded], stride: DeviceWork.roundedWidth(of: rows.width))
        if matrices.contains(where: { $0.format.isQuantized }) {
            try commands.launch(
                bored_device_quantize, numbers(rows) + [rows.width / 32, rounded.place],
                width: rows.width / 32, height: step.rowCount)
        }
        var outputs = DeviceWork.Rows(place: numbers(results)[0], stride: results.stride)
        for matrix in matrices {
            try work.multiply(
                matrix, in: takeSlot(), by: matrix.format.isQuantized ? rounded : plain,
                rowCount: step.rowCount, to: outputs, &commands)
            outputs.place += matrix.outputCount
        }
    }

    // MARK: attention

    private mutating func attend(
        _ attention: DeviceAttention, _ commands: inout CommandList
    ) throws(DeviceError) {
        let (sinks, new) = (takeSlot(), attention.keysAndValues)
        for part in attention.parts {
            let copy = (slot: takeSlot(), capacity: capacities[nextCapacity])
            nextCapacity += 1
            try catchUp(part.cache, copy, &commands)
            try remember(
                numbers(new, from: part.rows.lowerBound),
                at: part.cache.count..<part.cache.count + part.rows.count, part.cache, copy,
                &commands)
            try attend(attention, part, slots: (sinks, copy.slot), copy.capacity, &commands)
        }
        let count = (step.rowCount - 1) * new.stride + new.width
        unsafe try commands.read(byteCount: 4 * count, at: 4 * numbers(new)[0]) { [level] area in
            for part in attention.parts {
                for row in part.rows {
                    // In bounds: the row lies within the downloaded bytes.
                    let keys = unsafe area.assumingMemoryBound(to: Float.self) + row * new.stride
                    unsafe part.cache.write(
                        row: row - part.rows.lowerBound, keys: keys, values: keys + new.width / 2,
                        level: level)
                }
            }
        }
    }

    /// Uploads the positions that the GPU's copy of a KV cache lacks because they were computed
    /// elsewhere: on the CPU, by another request or on another node.
    private func catchUp(
        _ cache: CacheLayer, _ copy: (slot: Int, capacity: Int), _ commands: inout CommandList
    ) throws(DeviceError) {
        let width = 2 * cache.heads.count * cache.heads.keySize
        let step = max(1, DeviceSettings.attentionScratchCount / width)
        for first in stride(from: cache.mirror?.positionCount ?? 0, to: cache.count, by: step) {
            let positions = first..<min(first + step, cache.count)
            unsafe try commands.write(
                byteCount: 4 * positions.count * width, at: 4 * places[Self.scratch]
            ) { area in
                // Each position has `width` values.
                var next = unsafe area.assumingMemoryBound(to: Float.self)
                for position in positions {
                    unsafe cache.visit(position) { half in
                        unsafe next.pointee = Float(Float16(bitPattern: half.pointee))
                        unsafe next += 1
                    }
                }
            }
            try remember([places[Self.scratch], width], at: positions, cache, copy, &commands)
        }
    }

    private func remember(
        _ rows: [Int], at positions: Range<Int>, _ cache: CacheLayer,
        _ copy: (slot: Int, capacity: Int), _ commands: inout CommandList
    ) throws(DeviceError) {
        let heads = cache.heads
        try commands.launch(
            bored_device_remember, slots: (0, copy.slot),
            rows + [heads.count, heads.keySize, copy.capacity, positions.lowerBound],
            width: heads.count * heads.keySize, height: positions.count)
    }

    /// Launches the GPU attention kernels in batches of heads, small enough that their scores fit
    /// in the scratch space and each command stays short.
    private func attend(
        _ attention: DeviceAttention, _ part: DeviceAttention.Part, slots: (Int, Int),
        _ capacity: Int, _ commands: inout CommandList
    ) throws(DeviceError) {
        let (rule, size) = (attention.rule, part.cache.heads.keySize)
        let headCount = attention.queries.width / size
        let seenCount = min(part.cache.count + part.rows.count, rule.window ?? .max)
        let seconds = work.trial?.attentionSeconds(work: 2 * size * seenCount) ?? 0
        let quickCount = Int(min(work.process.commandSeconds / seconds, 1e9))
        let roomCount = DeviceSettings.attentionScratchCount / seenCount
        let step = max(1, min(roomCount, quickCount, DeviceSettings.attentionHeadCount))
        var own = numbers(attention.queries, from: part.rows.lowerBound)
        own += numbers(attention.results, from: part.rows.lowerBound)
        own += [headCount, headCount / part.cache.heads.count, size, capacity, part.cache.count]
        own += [rule.window ?? 0, Int(rule.scale.bitPattern), Int((rule.cap ?? 0).bitPattern)]
        own += [attention.sinks == nil ? 0 : 1, places[Self.scratch], seenCount]
        for first in stride(from: 0, to: part.rows.count * headCount, by: step) {
            let count = min(step, part.rows.count * headCount - first)
            let together = DeviceSettings.slicedItemCount
            let panelCount = (size + PanelMatrix.panelWidth - 1) / PanelMatrix.panelWidth
            for (kernel, width) in [
                (bored_device_score, seenCount), (bored_device_attend, panelCount * together),
            ] {
                try commands.launch(
                    kernel, slots: slots, own + [first], width: width, height: count,
                    together: together, seconds: seconds * Double(count) / 2)
            }
        }
    }
}
