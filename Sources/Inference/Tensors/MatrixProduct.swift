import CKernels
public import Primitives

extension Kernels {
    /// Computes the matmul y = x W, from `rowCount` rows of `inputCount` elements to rows of
    /// `outputCount` elements.
    ///
    /// Rows are contiguous unless a layout is given. With quantized weights, the input is first
    /// quantized to 8 bits in `scratch`. In two-term mode, its rounding error is quantized too.
    public func multiply(
        _ matrix: PanelMatrix, by x: borrowing FloatBuffer, inputLayout: RowLayout? = nil,
        rowCount: Int, into y: inout FloatBuffer, outputLayout: RowLayout? = nil,
        scratch: inout ProductScratch, pool: some ParallelFor
    ) {
        guard rowCount > 0 else { return }
        // The pointers outlive `run`, which returns after every part. Parts write to disjoint
        // memory.
        nonisolated(unsafe) var product = unsafe product(
            matrix, by: x, inputLayout ?? RowLayout(stride: matrix.inputCount),
            rowCount: rowCount, into: &y, outputLayout ?? RowLayout(stride: matrix.outputCount))
        if matrix.format.isQuantized, scratch.isTwoTerm {
            unsafe multiplyTwoTerms(
                &product, of: matrix, scratch: &scratch, pool: pool)
            return
        }
        if matrix.format.isQuantized {
            let groups = unsafe scratch.groups(rowCount: rowCount, inputCount: matrix.inputCount)
            unsafe product.groups = UnsafePointer(groups)
            unsafe quantize(product, into: groups, pool: pool)
        }
        unsafe multiply(product, of: matrix, pool: pool)
    }

    /// Computes y = activation(gate x) * (up x) together with other computers. The result is only
    /// fit to be quantized, for a matmul with quantized weights. Returns false if the caller has to
    /// compute it instead.
    ///
    /// - Parameters:
    ///   - matrices: the gate and up projections, or one matrix with the rows of both.
    ///   - spare: a buffer as large as `y`, which is overwritten.
    public func shareGated(
        _ matrices: [PanelMatrix], _ activation: Activation, by x: borrowing FloatBuffer,
        rowCount: Int, into y: inout FloatBuffer, spare: inout FloatBuffer,
        scratch: inout ProductScratch, pool: some ParallelFor
    ) -> Bool {
        guard let group, group.hasHelpers, device == nil, !scratch.isTwoTerm,
            (1...Limits.shortStepRowCount).contains(rowCount), var gate = matrices.first,
            var up = matrices.last, gate.format.isQuantized
        else { return false }
        if matrices.count == 1 {
            let half = gate.panelCount / 2
            guard gate.outputCount == 2 * half * PanelMatrix.panelWidth else { return false }
            (gate, up) = (gate.slice(panels: 0..<half), gate.slice(panels: half..<2 * half))
        }
        guard up.canBeGated(by: gate), rowCount * up.outputCount <= spare.count else {
            return false
        }
        var product = unsafe product(
            gate, by: x, RowLayout(stride: gate.inputCount), rowCount: rowCount, into: &y,
            RowLayout(stride: gate.outputCount))
        let groups = unsafe scratch.groups(rowCount: rowCount, inputCount: gate.inputCount)
        unsafe product.groups = UnsafePointer(groups)
        unsafe quantize(product, into: groups, pool: pool)
        var prepared = unsafe PreparedProduct(gate, product)
        unsafe prepared.gating = .init(
            up: up, activation: activation, level: code, spare: spare.base)
        return group.multiply(count: 1, pool: pool) { _ in prepared }
    }

    /// Builds the C kernel's argument struct for a whole matmul, leaving the quantized input unset.
    /// Traps if a row is out of bounds.
    private func product(
        _ matrix: PanelMatrix, by x: borrowing FloatBuffer, _ input: RowLayout, rowCount: Int,
        into y: inout FloatBuffer, _ output: RowLayout
    ) -> bored_product {
        input.check(rowCount: rowCount, width: matrix.inputCount, within: x.count)
        output.check(rowCount: rowCount, width: matrix.outputCount, within: y.count)
        return unsafe bored_product(
            format: matrix.format.code, panels: matrix.base, panel_stride: matrix.panelByteCount,
            panel_begin: 0, panel_end: matrix.panelCount, output_count: matrix.outputCount,
            input_count: matrix.inputCount, x: x.base + input.offset, x_stride: input.stride,
            groups: nil, group_stride: bored_group_stride(matrix.inputCount),
            row_count: rowCount, y: y.base + output.offset, y_stride: output.stride,
            stream_count: 1, stream_distance: 0)
    }

    private func quantize(
        _ product: bored_product, into groups: UnsafeMutablePointer<bored_input_group>,
        pool: some ParallelFor
    ) {
        nonisolated(unsafe) let (product, groups) = unsafe (product, groups)
        unsafe pool.share(rowCount: product.row_count, rowWork: product.input_count) { rows in
            for row in rows {
                unsafe bored_quantize(
                    code, product.x + row * product.x_stride, product.input_count,
                    groups + row * product.group_stride)
            }
        }
    }

    /// Runs a matmul on a GPU, with other computers or on this one's threads.
    func multiply(_ product: bored_product, of matrix: PanelMatrix, pool: some ParallelFor) {
        if let device, !matrix.bytes.isReused,
            unsafe device.multiply([PreparedProduct(matrix, product)], pool: pool).isEmpty
        {
            return
        }
        if let group, group.hasHelpers {
            let prepared = unsafe PreparedProduct(matrix, product)
            if group.multiply(count: 1, pool: pool, product: { _ in prepared }) { return }
        }
        unsafe multiplyHere(product, pool: pool)
    }

    /// Threads divide the work by input rows if there are many, and otherwise by panels, which are
    /// groups of 32 weight rows.
    private func multiplyHere(_ product: bored_product, pool: some ParallelFor) {
        nonisolated(unsafe) let product = unsafe product
        let code = unsafe level(of: product).code
        let parts = unsafe ProductParts(
            product, panelCount: product.panel_end, threadCount: pool.threadCount,
            least: panelsTogether(in: product),
            streamCount: streamCount(of: product))
        let work = unsafe product.row_count * product.input_count * product.output_count
        pool.run(
            partCount: parts.count, work: work, isLocal: true, workOfPart: { parts.work(of: $0) }
        ) { index in
            let (rows, panels, streamDistance) = parts[index]
            guard !panels.isEmpty else { return }
            var part = unsafe product
            unsafe part.row_count = rows.count
            unsafe part.x += rows.lowerBound * product.x_stride
            unsafe part.y += rows.lowerBound * product.y_stride
            if let groups = unsafe product.groups {
                unsafe part.groups = groups + rows.lowerBound * product.group_stride
            }
            unsafe part.panel_begin = panels.lowerBound
            unsafe part.panel_end = panels.upperBound
            if streamDistance > 0 {
                unsafe part.stream_count = parts.streamCount
                unsafe part.stream_distance = streamDistance
            }
            unsafe bored_multiply(code, &part)
        }
    }

    /// The number of multiply-adds that a kernel runs between checks for cancellation, a few
    /// milliseconds of work. A single token's row is never split.
    static let workLimit = 1 << 27

    /// Dequantizes one row of a weight matrix to Float32. For an embedding matrix, this is a
    /// token's embedding.
    public func copyRow(
        _ output: Int, of matrix: PanelMatrix, into y: inout FloatBuffer, at offset: Int = 0
    ) {
        precondition(output >= 0 && output < matrix.outputCount)
        precondition(offset >= 0 && matrix.inputCount <= y.count - offset)
        unsafe bored_unpack_row(
            matrix.format.code, matrix.base, matrix.inputCount, output, y.base + offset)
    }
}

// MARK: two-term mode

/// Matmuls in two-term mode, which represents each input as a quantized term plus its quantized
/// remainder (see `exact-1` in docs/specs/arithmetic.md).
extension Kernels {
    /// Runs a quantized matmul with extra precision: splits each input row into its 8-bit rounding
    /// and the remainder, multiplies both by the weights, and adds the results.
    func multiplyTwoTerms(
        _ product: inout bored_product, of matrix: PanelMatrix, scratch: inout ProductScratch,
        pool: some ParallelFor
    ) {
        let (rowCount, inputCount) = unsafe (product.row_count, product.input_count)
        let outputCount = unsafe product.output_count
        let given = unsafe product
        let stride = unsafe product.group_stride
        // The pointers outlive `run`, which returns after every part. Parts write to disjoint
        // memory.
        nonisolated(unsafe) let groups = unsafe scratch.groups(
            rowCount: rowCount, inputCount: inputCount)
        unsafe product.groups = UnsafePointer(groups)
        let sums = unsafe scratch.sums(rowCount: rowCount, outputCount: outputCount)
        nonisolated(unsafe) let remainders = unsafe scratch.remainders()
        guard let start = unsafe given.x else { preconditionFailure("the matmul has no input") }
        nonisolated(unsafe) let x = unsafe start
        let xStride = unsafe given.x_stride
        pool.share(rowCount: rowCount, rowWork: 3 * inputCount) { rows in
            for row in rows {
                let (source, rest) = unsafe (x + row * xStride, remainders + row * inputCount)
                let (first, second) = unsafe (
                    groups + row * stride, groups + (rowCount + row) * stride
                )
                unsafe bored_quantize(code, source, inputCount, first)
                unsafe bored_quantize_rest(source, first, inputCount, rest)
                unsafe bored_quantize(code, rest, inputCount, second)
            }
        }
        unsafe product.row_count = 2 * rowCount
        unsafe product.y = sums
        unsafe product.y_stride = outputCount
        unsafe multiply(product, of: matrix, pool: pool)
        for row in 0..<rowCount {
            unsafe bored_sum(
                sums + row * outputCount, sums + (rowCount + row) * outputCount, outputCount,
                given.y + row * given.y_stride)
        }
    }
}

// MARK: batched matmuls

/// A batch of matmuls that run as one parallel loop. Per-expert and per-head matmuls are too small
/// to divide among threads individually. A list is reused and refilled, so that a step allocates
/// nothing.
@safe public struct ProductList {
    /// One matmul of the batch: its matrix and the layouts of its operands.
    fileprivate struct Entry {
        let matrix: PanelMatrix
        let input: RowLayout
        let rowCount: Int
        let output: RowLayout

        func readsSameRows(as other: Entry) -> Bool {
            input == other.input && rowCount == other.rowCount
                && matrix.inputCount == other.matrix.inputCount
        }
    }

    /// One matmul of a batch, prepared to run: its kernel arguments and the range of the parallel
    /// loop's tasks that compute it.
    @safe fileprivate struct Cut {
        var product: bored_product
        /// The number of 32-row weight panels in each of a matmul's parallel tasks, and the number
        /// of them that the kernel reads concurrently.
        var partSize = 1
        var streamCount = 1
        var parts = 0..<0
        /// Whether a matmul in a batch quantizes its input, rather than reusing the previous
        /// matmul's quantized input.
        let roundsRows: Bool

        var panelWork: Int {
            unsafe product.row_count * product.input_count * PanelMatrix.panelWidth
        }

        func panels(of part: Int) -> Range<Int> {
            let first = (part - parts.lowerBound) * partSize
            return unsafe first..<min(product.panel_end, first + partSize)
        }
    }

    fileprivate var entries: [Entry] = []
    fileprivate var cuts: [Cut] = []
    fileprivate var prepared: [PreparedProduct] = []

    /// Creates an empty batch with room for `capacity` matmuls.
    public init(capacity: Int) {
        entries.reserveCapacity(capacity)
        cuts.reserveCapacity(capacity)
        prepared.reserveCapacity(capacity)
    }

    public mutating func removeAll() {
        entries.removeAll(keepingCapacity: true)
        prepared.removeAll(keepingCapacity: true)
    }

    /// Adds a matmul whose input is ready, for `Kernels.multiplyHere`.
    public mutating func append(_ product: PreparedProduct) { prepared.append(product) }

    /// Adds a matmul to the batch. Its row layouts refer to the input and output buffers that are
    /// passed to `Kernels.multiply` when the batch runs.
    public mutating func append(
        _ matrix: PanelMatrix, input: RowLayout, rowCount: Int, output: RowLayout
    ) {
        guard rowCount > 0 else { return }
        entries.append(Entry(matrix: matrix, input: input, rowCount: rowCount, output: output))
    }
}

extension Kernels {
    /// The target number of multiply-adds per parallel task in a batch of matmuls, a few
    /// microseconds of work. A task has as many weight panels as the kernel processes together,
    /// unless that would leave threads idle.
    private static let listedWork = 1 << 18

    /// Runs every matmul in a list, from rows of `x` to non-overlapping rows of `y`. Each result is
    /// bit-identical to running that matmul alone.
    public func multiply(
        _ list: inout ProductList, by x: borrowing FloatBuffer, into y: inout FloatBuffer,
        scratch: inout ProductScratch, pool: some ParallelFor
    ) {
        guard !scratch.isTwoTerm else {
            for entry in list.entries {
                multiply(
                    entry.matrix, by: x, inputLayout: entry.input, rowCount: entry.rowCount,
                    into: &y, outputLayout: entry.output, scratch: &scratch, pool: pool)
            }
            return
        }
        cut(&list, x, &y, &scratch)
        roundRows(of: list, pool: pool)
        if let device, !list.entries.contains(where: { $0.matrix.bytes.isReused }) {
            let all = zip(list.entries, list.cuts).map {
                unsafe PreparedProduct($0.matrix, $1.product)
            }
            list.prepared = device.multiply(all, pool: pool)
            return multiplyHere(&list, pool: pool)
        }
        if let group, group.hasHelpers, !pool.isAbandoned {
            let isDone = group.multiply(count: list.cuts.count, pool: pool) {
                unsafe PreparedProduct(list.entries[$0].matrix, list.cuts[$0].product)
            }
            if isDone { return }
        }
        multiplyCuts(of: &list, pool: pool)
    }

    /// Runs the prepared matmuls of a list on this computer's CPU.
    public func multiplyHere(_ list: inout ProductList, pool: some ParallelFor) {
        guard list.prepared.count > 1, list.prepared.allSatisfy({ $0.gating == nil }) else {
            for prepared in list.prepared { multiplyHere(prepared, pool: pool) }
            return
        }
        list.cuts.removeAll(keepingCapacity: true)
        for index in list.prepared.indices {
            let product = unsafe list.prepared[index].product
            unsafe list.cuts.append(ProductList.Cut(product: product, roundsRows: false))
        }
        multiplyCuts(of: &list, pool: pool)
    }

    private func multiplyHere(_ prepared: PreparedProduct, pool: some ParallelFor) {
        unsafe multiplyHere(prepared.product, pool: pool)
        guard let gating = prepared.gating else { return }
        var up = unsafe prepared.product
        unsafe (up.panels, up.y) = (gating.up.base, gating.spare)
        unsafe multiplyHere(up, pool: pool)
        for row in 0..<prepared.rowCount {
            let y = unsafe prepared.results(ofRow: row)
            unsafe bored_activate(
                code, gating.activation.code, y, gating.spare + row * up.y_stride, up.output_count,
                y)
        }
    }

    private func roundRows(of list: ProductList, pool: some ParallelFor) {
        var count = 0
        for cut in list.cuts where cut.roundsRows {
            count += unsafe cut.product.row_count * cut.product.input_count
        }
        guard count > 0 else { return }
        unsafe list.cuts.withUnsafeBufferPointer { cuts in
            // The pointers outlive the loop, which returns after every part. Parts write to
            // disjoint memory.
            nonisolated(unsafe) let cuts = unsafe cuts
            unsafe pool.share(rowCount: cuts.count, rowWork: count / cuts.count) { indices in
                for index in indices { unsafe roundRows(of: cuts[index]) }
            }
        }
    }

    private func multiplyCuts(of list: inout ProductList, pool: some ParallelFor) {
        let work = divideCuts(of: &list, threadCount: pool.threadCount)
        unsafe list.cuts.withUnsafeBufferPointer { cuts in
            // The pointers outlive the loop, which returns after every part. Parts write to
            // disjoint memory.
            nonisolated(unsafe) let cuts = unsafe cuts
            guard let last = unsafe cuts.last else { return }
            @Sendable func cut(of part: Int) -> ProductList.Cut {
                var (first, end) = unsafe (0, cuts.count)
                while end - first > 1 {
                    let middle = (first + end) / 2
                    if unsafe cuts[middle].parts.lowerBound <= part {
                        first = middle
                    } else {
                        end = middle
                    }
                }
                return unsafe cuts[first]
            }
            pool.run(
                partCount: last.parts.upperBound, work: work, isLocal: true,
                workOfPart: { cut(of: $0).panels(of: $0).count * cut(of: $0).panelWork },
                { multiply(cut(of: $0), part: $0) })
        }
    }

    /// Prepares a batch of matmuls: builds their kernel arguments, and assigns scratch space for
    /// the quantized inputs.
    private func cut(
        _ list: inout ProductList, _ x: borrowing FloatBuffer, _ y: inout FloatBuffer,
        _ scratch: inout ProductScratch
    ) {
        list.cuts.removeAll(keepingCapacity: true)
        var groupCount = 0
        for (index, entry) in list.entries.enumerated() {
            let (matrix, rowCount) = (entry.matrix, entry.rowCount)
            var product = unsafe product(
                matrix, by: x, entry.input, rowCount: rowCount, into: &y, entry.output)
            let isRounded = matrix.format.isQuantized
            let isAgain =
                index > 0 && entry.readsSameRows(as: list.entries[index - 1])
                && list.entries[index - 1].matrix.format.isQuantized
            if isRounded, isAgain {
                unsafe product.groups = list.cuts[index - 1].product.groups
            } else if isRounded {
                let first = groupCount
                groupCount += unsafe rowCount * product.group_stride
                unsafe product.groups = UnsafePointer(scratch.groups(count: groupCount) + first)
            }
            unsafe list.cuts.append(
                ProductList.Cut(product: product, roundsRows: isRounded && !isAgain))
        }
    }

    /// Divides a batch's matmuls into parallel tasks, and returns their multiply-adds.
    private func divideCuts(of list: inout ProductList, threadCount: Int) -> Int {
        let work = list.cuts.reduce(0) { unsafe $0 + $1.panelWork * $1.product.panel_end }
        let most = threadCount > 1 ? work / (ProductParts.partsPerThread * threadCount) : .max
        var first = 0
        for index in list.cuts.indices {
            let cut = list.cuts[index]
            let least = unsafe panelsTogether(in: cut.product)
            let together = least * cut.panelWork <= most ? least : 1
            let size = max(1, min(Self.listedWork, most) / cut.panelWork / together) * together
            let end = unsafe first + (cut.product.panel_end + size - 1) / size
            list.cuts[index].partSize = size
            list.cuts[index].streamCount = unsafe streamCount(of: cut.product)
            list.cuts[index].parts = first..<end
            first = end
        }
        return work
    }

    private func roundRows(of cut: ProductList.Cut) {
        guard cut.roundsRows, let groups = unsafe cut.product.groups else { return }
        let product = unsafe cut.product
        for row in 0..<(unsafe product.row_count) {
            unsafe bored_quantize(
                code, product.x + row * product.x_stride, product.input_count,
                UnsafeMutablePointer(mutating: groups) + row * product.group_stride)
        }
    }

    /// Runs one parallel task of a batched matmul. Reads the task's weight panels as several equal,
    /// concurrent streams to speed up prefetching, and then any panels left over.
    private func multiply(_ cut: ProductList.Cut, part: Int) {
        var product = unsafe cut.product
        let code = unsafe level(of: product).code
        let (first, end) = (cut.panels(of: part).lowerBound, cut.panels(of: part).upperBound)
        let wholeEnd = unsafe min(end, product.output_count / PanelMatrix.panelWidth)
        let length = cut.streamCount > 1 ? (wholeEnd - first) / cut.streamCount : 0
        unsafe product.panel_begin = first
        if length > 0 {
            unsafe product.panel_end = first + length
            unsafe (product.stream_count, product.stream_distance) = (cut.streamCount, length)
            unsafe bored_multiply(code, &product)
            unsafe product.panel_begin = first + length * cut.streamCount
            unsafe (product.stream_count, product.stream_distance) = (1, 0)
        }
        unsafe product.panel_end = end
        if unsafe product.panel_begin < end { unsafe bored_multiply(code, &product) }
    }
}

// MARK: scratch memory

/// Scratch memory for the 8-bit inputs of matmuls with quantized weights. It is allocated once, for
/// the largest row count and input size. Matmuls with Float16 weights need none.
@safe public struct ProductScratch: ~Copyable {
    private let memory: OwnedMemory
    /// Whether quantized matmuls that use this scratch memory also multiply their input's rounding
    /// error, for extra precision (two-term mode).
    let isTwoTerm: Bool
    /// The errors left by quantizing a matmul's input, (rows, inputCount). Only two-term mode uses
    /// them, as a second input that adds precision.
    private let remainder: FloatBuffer
    /// A matmul's partial results in two-term mode, (2 * rows, outputCount): those for the
    /// quantized input, then those for its rounding error.
    private let sums: FloatBuffer

    /// Allocates scratch memory for the quantized inputs of matmuls.
    ///
    /// - Parameter outputCount: the largest output size, to also multiply each input's rounding
    ///   error (two-term mode), or nil not to.
    public init(rowCount: Int, inputCount: Int, twoTermOutputCount outputCount: Int? = nil) {
        precondition(rowCount >= 0 && inputCount >= 0 && (outputCount ?? 0) >= 0)
        isTwoTerm = outputCount != nil
        remainder = FloatBuffer(count: isTwoTerm ? rowCount * inputCount : 0)
        sums = FloatBuffer(count: 2 * rowCount * (outputCount ?? 0))
        memory = OwnedMemory(
            byteCount: Self.byteCount(
                rowCount: isTwoTerm ? 2 * rowCount : rowCount, inputCount: inputCount))
    }

    static func byteCount(rowCount: Int, inputCount: Int) -> Int {
        rowCount * bored_group_stride(inputCount) * MemoryLayout<bored_input_group>.stride
    }

    /// Returns scratch memory for a matmul's quantized input of `rowCount` rows of `inputCount`
    /// elements, including its rounding error in two-term mode. Traps if the scratch is too small.
    mutating func groups(rowCount: Int, inputCount: Int)
        -> UnsafeMutablePointer<bored_input_group>
    {
        precondition(
            Self.byteCount(rowCount: isTwoTerm ? 2 * rowCount : rowCount, inputCount: inputCount)
                <= memory.byteCount && (!isTwoTerm || rowCount * inputCount <= remainder.count),
            "the scratch is too small for the input")
        return unsafe memory.base.assumingMemoryBound(to: bored_input_group.self)
    }

    /// Returns scratch memory for `count` blocks of 8-bit matmul input. Traps if it is too small.
    mutating func groups(count: Int) -> UnsafeMutablePointer<bored_input_group> {
        precondition(
            count * MemoryLayout<bored_input_group>.stride <= memory.byteCount,
            "the scratch is too small for the input")
        return unsafe memory.base.assumingMemoryBound(to: bored_input_group.self)
    }

    /// Returns the width of a single matmul input row that needs as much scratch memory, once
    /// quantized, as `rowCount` rows of `inputCount` elements.
    public static func inputCount(ofRows rowCount: Int, inputCount: Int) -> Int {
        rowCount * bored_group_stride(inputCount) * Int(BORED_GROUP)
    }

    /// Returns scratch memory for the rounding errors left by quantizing a matmul's input rows.
    mutating func remainders() -> UnsafeMutablePointer<Float> { unsafe remainder.base }

    /// Returns scratch memory for a matmul's results on both its quantized input and that input's
    /// rounding error. Traps if the scratch is too small.
    mutating func sums(rowCount: Int, outputCount: Int) -> UnsafeMutablePointer<Float> {
        precondition(2 * rowCount * outputCount <= sums.count, "the scratch is too small")
        return unsafe sums.base
    }
}
