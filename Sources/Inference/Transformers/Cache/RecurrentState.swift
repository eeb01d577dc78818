import Primitives
import Tensors

/// One request's state in the recurrent layers, which have no KV cache. For each layer it holds the
/// convolution's most recent inputs and the state of every head, or its `RecentRows`.
///
/// The state is double-buffered: a step reads one copy and writes the other, so a canceled step
/// changes nothing. Short steps also record their per-token inputs in a replay log, `notes`.
/// Rejected draft tokens are rolled back by replaying the accepted tokens from that log.
final class RecurrentState {
    /// The offset of each layer's state in a request's recurrent state buffers, or nil for a layer
    /// that is not recurrent.
    struct Layout {
        var offsets: [Int?] = []
        var count = 0
        /// The offset of each recurrent layer's inputs within one token's record in the replay log,
        /// which is used to roll back rejected draft tokens.
        var noteOffsets: [Int] = []
        var noteWidth = 0
        /// The place of the n-gram convolution's state and logged inputs, which follow those of all
        /// layers. Nil unless the stage has the layer that adds n-gram embeddings.
        var ngrams: (offset: Int, notes: RowLayout)?

        init(_ shape: ModelShape, _ layers: LayerRange) {
            for layer in layers.range {
                noteOffsets.append(noteWidth)
                let size = shape.recurrentSize(ofLayer: layer)
                offsets.append(size > 0 ? count : nil)
                count += size
                noteWidth += shape.notedSize(ofLayer: layer)
            }
            guard let own = shape.ngrams, !own.isEngram, layers.range.contains(own.layer) else {
                return
            }
            let width = shape.residualSize
            ngrams = (count, RowLayout(offset: noteRowCount * noteWidth, stride: width))
            count += (own.convolutionRowCount - 1) * width
            noteWidth += width
        }

        /// The memory that a request's recurrent layers use: two copies of their state, and a log
        /// of recent inputs for rollback.
        var byteCount: Int { 4 * (2 * count + RecurrentState.noteRowCount * noteWidth) }
    }

    let layout: Layout
    /// The recurrent layers' state after the request's last position.
    var current: FloatBuffer
    /// The recurrent layers' state before the last step, at position `start`. The next step
    /// overwrites this buffer.
    var previous: FloatBuffer { didSet { isOverwritten = true } }
    private var isOverwritten = false
    /// The replay log: the recurrent layers' inputs for the tokens of the last step, indexed by
    /// layer and then by token. Replaying part of it rolls back rejected draft tokens.
    var notes: FloatBuffer
    private(set) var positionCount = 0
    private var start = 0
    private var notedRowCount = 0
    /// The number of accepted tokens to replay to rebuild the recurrent state after a rollback, or
    /// nil if the state is up to date.
    private(set) var pendingRowCount: Int?
    /// The number of tokens that the step in progress replayed to rebuild the recurrent state. It
    /// is kept so that the replay can be repeated if the step is canceled.
    private var settledRowCount: Int?
    /// The number of chunks of recurrent state received so far from another stage during a
    /// migration.
    private var takenPartCount = 0

    /// The maximum number of tokens by which a recurrent layer's state can be rolled back.
    static var noteRowCount: Int { Limits.shortStepRowCount }

    init(_ layout: Layout) {
        self.layout = layout
        current = FloatBuffer(count: layout.count)
        previous = FloatBuffer(count: layout.count)
        notes = FloatBuffer(count: Self.noteRowCount * layout.noteWidth)
    }

    var byteCount: Int { layout.byteCount }

    /// The memory that one request needs for the recurrent state of `layers`, or 0 if none of them
    /// is recurrent.
    static func byteCount(_ shape: ModelShape, _ layers: LayerRange) -> Int {
        Layout(shape, layers).byteCount
    }

    /// The offset of a recurrent layer's inputs in the log that is replayed to roll back draft
    /// tokens.
    func noteOffset(layer: Int) -> Int { Self.noteRowCount * layout.noteOffsets[layer] }

    /// Whether the recurrent state can be rolled back to the first `count` positions.
    func canTruncate(to count: Int) -> Bool {
        count == positionCount || count == 0 || count == start
            || (start...start + notedRowCount).contains(count)
    }

    /// Rolls the recurrent state back to the first `count` positions. Traps unless `canTruncate`
    /// allows it.
    func truncate(to count: Int) {
        precondition(canTruncate(to: count), "the caller must check canTruncate first")
        guard count != positionCount else { return }
        defer { positionCount = count }
        if count == 0 {
            current.clear(count: layout.count)
            (start, notedRowCount, pendingRowCount) = (0, 0, nil)
        } else if count == start {
            swap(&current, &previous)
            (notedRowCount, pendingRowCount) = (0, nil)
        } else {
            pendingRowCount = count - start
        }
    }

    /// Rolls the recurrent state back any distance, to a copy of `current` at `count` positions.
    func truncate(to count: Int, from copy: borrowing FloatBuffer) {
        previous.copy(copy, count: layout.count)
        goOn(behind: count, 0)
    }

    /// Records that the recurrent state has been rebuilt after a rollback, by replaying the
    /// accepted draft tokens.
    func settle() {
        settledRowCount = pendingRowCount
        pendingRowCount = nil
        isOverwritten = false
    }

    /// Undoes a rollback into the last step, which ended at `count`. The next step replays its log.
    func rollForward(to count: Int) {
        precondition(count == start + notedRowCount)
        settledRowCount = nil
        goOn(behind: count, notedRowCount)
    }

    /// Commits a step of `rowCount` tokens by making the recurrent state that it wrote the current
    /// one. `isNoted` means that the tokens' inputs were logged, so they can be rolled back.
    func advance(by rowCount: Int, isNoted: Bool) {
        guard rowCount > 0 else { return }
        swap(&current, &previous)
        start = positionCount
        positionCount += rowCount
        notedRowCount = isNoted ? rowCount : 0
        settledRowCount = nil
    }

    /// Discards the recurrent state that a canceled step wrote.
    func giveUp() {
        defer { settledRowCount = nil }
        if let settledRowCount, !isOverwritten {
            // The rebuild of `current` may not have finished either.
            pendingRowCount = settledRowCount
            return
        }
        start = positionCount
        notedRowCount = 0
    }

    // MARK: migration to another stage

    /// The number of the last step's tokens that were accepted and whose inputs are logged.
    /// Replaying them on the recurrent state from before that step yields the current state.
    private var heldRowCount: Int { notedRowCount > 0 ? positionCount - start : 0 }

    /// The size of a recurrent state serialized for migration, in 4-byte words: a count of tokens
    /// to replay, the state before those tokens, and the log of their inputs.
    private var travellingCount: Int { 1 + layout.count + notes.count }
    private static var partSize: Int { Limits.cachePartByteCount / 4 }
    var partCount: Int { (travellingCount + Self.partSize - 1) / Self.partSize }

    /// Locates one chunk of a migrating recurrent state, as ranges of 4-byte words in the
    /// serialized form, in the state buffer and in the log of recent inputs.
    private func numbers(ofPart part: Int) -> (
        all: Range<Int>, states: Range<Int>, notes: Range<Int>
    ) {
        let all = part * Self.partSize..<min((part + 1) * Self.partSize, travellingCount)
        let middle = 1 + layout.count
        let states = all.clamped(to: 1..<middle)
        let notes = all.clamped(to: middle..<travellingCount)
        return (
            all, states.lowerBound - 1..<states.upperBound - 1,
            notes.lowerBound - middle..<notes.upperBound - middle
        )
    }

    func bytes(ofPart part: Int) -> [UInt8] {
        let numbers = numbers(ofPart: part)
        var bytes: [UInt8] = []
        if part == 0 { bytes = (0..<4).map { UInt8(heldRowCount >> (8 * $0) & 0xFF) } }
        bytes +=
            heldRowCount > 0
            ? previous.littleEndianBytes(of: numbers.states)
            : current.littleEndianBytes(of: numbers.states)
        return bytes + notes.littleEndianBytes(of: numbers.notes)
    }

    /// Receives the next chunk of a recurrent state that is migrating from another stage. After the
    /// last chunk, the state reflects the first `positionCount` positions.
    func take(_ bytes: [UInt8], asPart part: Int, positionCount: Int) -> Bool {
        guard part == takenPartCount, part < partCount else { return false }
        let numbers = numbers(ofPart: part)
        guard bytes.count == 4 * numbers.all.count else { return false }
        var rest = bytes[...]
        if part == 0 {
            let rowCount = rest.prefix(4).reversed().reduce(0) { $0 << 8 | Int($1) }
            guard rowCount <= min(Self.noteRowCount, positionCount) else { return false }
            notedRowCount = rowCount
            rest = rest.dropFirst(4)
        }
        previous.write(
            littleEndian: rest.prefix(4 * numbers.states.count), at: numbers.states.lowerBound)
        notes.write(
            littleEndian: rest.dropFirst(4 * numbers.states.count), at: numbers.notes.lowerBound)
        takenPartCount += 1
        if takenPartCount == partCount { goOn(behind: positionCount, notedRowCount) }
        return true
    }

    /// Resumes a request from a recurrent state that was just loaded from a snapshot or a
    /// migration, with `rowCount` logged tokens still to replay on top of it.
    private func goOn(behind positionCount: Int, _ rowCount: Int) {
        start = positionCount - rowCount
        self.positionCount = positionCount
        notedRowCount = rowCount
        pendingRowCount = rowCount > 0 ? rowCount : nil
        if rowCount == 0 { swap(&current, &previous) }
    }

    // MARK: snapshots for the prefix cache

    /// The memory needed for a snapshot of a request's recurrent state in the prefix cache.
    func copyByteCount(positionCount: Int) -> Int {
        4 * (layout.count + notes.count) + MemoryLayout<Digest>.stride * positionCount
    }

    /// Takes a snapshot of a request's recurrent state for the prefix cache.
    ///
    /// - Parameter digests: for each position, the hash of the input up to and including it.
    func copy(_ digests: [Digest], until: Instant) -> KeptStates {
        precondition(digests.count == positionCount)
        var states = FloatBuffer(count: layout.count)
        var notes = FloatBuffer(count: heldRowCount > 0 ? self.notes.count : 0)
        notes.copy(self.notes, count: notes.count)
        if heldRowCount > 0 {
            states.copy(previous, count: layout.count)
        } else {
            states.copy(current, count: layout.count)
        }
        return KeptStates(
            digests: digests, notedRowCount: heldRowCount, states: states, notes: notes,
            until: until)
    }

    /// Restores a request's recurrent state from a snapshot in the prefix cache, at position
    /// `place`. The snapshot must be able to resume there.
    func take(_ kept: KeptStates, at place: Int) {
        precondition(kept.places.contains(place))
        previous.copy(kept.states, count: layout.count)
        notes.copy(kept.notes, count: kept.notes.count)
        goOn(behind: place, place - kept.places.lowerBound)
    }
}

/// A snapshot of a request's recurrent state, which later requests with the same prefix can resume
/// from.
final class KeptStates {
    /// For each position of a recurrent state snapshot, the hash of the input up to and including
    /// it.
    let digests: [Digest]
    /// The prefix lengths at which a request can resume from a recurrent state snapshot, by
    /// replaying some of the token inputs that are stored with it.
    let places: ClosedRange<Int>
    let states: FloatBuffer
    let notes: FloatBuffer
    var until: Instant

    init(
        digests: [Digest], notedRowCount: Int, states: consuming FloatBuffer,
        notes: consuming FloatBuffer, until: Instant
    ) {
        self.digests = digests
        places = digests.count - notedRowCount...digests.count
        self.states = states
        self.notes = notes
        self.until = until
    }

    var byteCount: Int {
        4 * (states.count + notes.count) + MemoryLayout<Digest>.stride * digests.count
    }

    /// Whether a recurrent state snapshot was taken from a sequence whose first `place` tokens hash
    /// to `digest`.
    func follows(_ digest: Digest, at place: Int) -> Bool {
        place <= digests.count && digests[place - 1] == digest
    }
}

extension ModelShape {
    /// Whether a request has state besides its KV cache, which can be rolled back only a little.
    public var hasRecurrentState: Bool { RecurrentState.Layout(self, layers).count > 0 }

    /// The number of values in a layer's recurrent state, per request.
    func recurrentSize(ofLayer layer: Int) -> Int {
        let earlierCount = (recurrence?.rowCount ?? 1) - 1
        return switch mixer(ofLayer: layer) {
        case .attention, .latentAttention, .compressedAttention, .relativeAttention:
            LayerRecents(self, layer: layer).stateSize
        case .convolution: earlierCount * hiddenSize
        case .mamba(let space): earlierCount * space.mixedSize + space.innerSize * space.stateSize
        case .deltaNet(let net):
            earlierCount * net.mixedSize + net.valueHeadCount * net.headSize * net.headSize
        }
    }

    /// The number of input values that a recurrent layer logs per token, so that its state can be
    /// rebuilt after draft tokens are rejected.
    func notedSize(ofLayer layer: Int) -> Int {
        switch mixer(ofLayer: layer) {
        case .attention, .latentAttention, .compressedAttention, .relativeAttention:
            LayerRecents(self, layer: layer).notedSize
        case .convolution: hiddenSize
        case .mamba(let space): space.mixedSize + 2 * space.headCount
        case .deltaNet(let net): net.mixedSize + net.rateCount
        }
    }
}
