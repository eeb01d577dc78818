import CKernels

/// Scratch memory for `queryCount` queries of `stride` floats each.
@safe struct ScratchSlot: Sendable {
    nonisolated(unsafe) let base: UnsafeMutablePointer<Float>
    let stride: Int
    let queryCount: Int

    func dropFirst(_ count: Int) -> ScratchSlot {
        unsafe ScratchSlot(
            base: base + count * stride, stride: stride, queryCount: queryCount - count)
    }
}

/// Attention's scratch memory, divided so that each thread of a parallel loop finds a free slot.
@safe struct ScratchSlots: Sendable {
    /// The floats before the first slot: a cache line, which says which slots are in use.
    static let headerCount = 16

    nonisolated(unsafe) private let taken: UnsafeMutablePointer<UInt64>
    private let threadCount: Int
    /// All of the memory, for work that is not divided by thread.
    let whole: ScratchSlot

    /// The slots are valid while `scratch` is.
    init(_ scratch: inout FloatBuffer, stride: Int, _ threadCount: Int) {
        precondition(scratch.count >= Self.headerCount)
        unsafe taken = UnsafeMutableRawPointer(scratch.base).initializeMemory(
            as: UInt64.self, to: 0)
        self.threadCount = threadCount
        whole = unsafe ScratchSlot(
            base: scratch.base + Self.headerCount, stride: stride,
            queryCount: (scratch.count - Self.headerCount) / stride)
    }

    /// The most queries in a tile. More would not save enough reads to make up for their scores.
    var queryLimit: Int {
        threadCount > UInt64.bitWidth ? 0 : min(whole.queryCount / threadCount, 64)
    }

    func withSlot(_ body: (ScratchSlot) -> Void) {
        let index = unsafe bored_take_slot(taken, threadCount)
        let base = unsafe whole.base + index * queryLimit * whole.stride
        body(unsafe ScratchSlot(base: base, stride: whole.stride, queryCount: queryLimit))
        unsafe bored_return_slot(taken, index)
    }
}
