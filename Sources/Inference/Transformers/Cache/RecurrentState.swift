import Primitives
import Tensors

/// What recurrent layers keep of one request in place of keys and values: for each of them the last
/// rows that its convolution read, and the states of its heads.
///
/// Two copies take turns: a step reads one and writes the other. A step that is given up therefore
/// leaves everything as it was. Rows that did not hold, since they were guessed, are taken back by
/// running those before them again, from what was noted of them.
final class RecurrentState {
    /// Where the numbers of each layer begin; nil for a layer that keeps none.
    struct Layout {
        var offsets: [Int?] = []
        var count = 0
        /// Numbers that are noted of a row, by layer.
        var noteOffsets: [Int] = []
        var noteWidth = 0

        init(_ shape: ModelShape, _ layers: LayerRange) {
            for layer in layers.range {
                noteOffsets.append(noteWidth)
                let size = shape.recurrentSize(ofLayer: layer)
                offsets.append(size > 0 ? count : nil)
                count += size
                noteWidth += shape.notedSize(ofLayer: layer)
            }
        }

        /// Of both copies, and of the notes.
        var byteCount: Int { 4 * (2 * count + RecurrentState.noteRowCount * noteWidth) }
    }

    let layout: Layout
    /// The states behind the last position.
    var current: FloatBuffer
    /// Those behind position `start`; the next step writes here.
    var previous: FloatBuffer { didSet { isOverwritten = true } }
    private var isOverwritten = false
    /// By layer, then by row: what the rows behind `start` brought.
    var notes: FloatBuffer
    private(set) var positionCount = 0
    private var start = 0
    private var notedRowCount = 0
    /// Of the noted rows, those that `current` has still to be made of; nil where it is right.
    private(set) var pendingRowCount: Int?
    /// What that was before the step under way.
    private var settledRowCount: Int?
    /// Parts that came from another stage.
    private var takenPartCount = 0

    /// The most rows that can be taken back.
    static var noteRowCount: Int { Limits.shortStepRowCount }

    init(_ layout: Layout) {
        self.layout = layout
        current = FloatBuffer(count: layout.count)
        previous = FloatBuffer(count: layout.count)
        notes = FloatBuffer(count: Self.noteRowCount * layout.noteWidth)
    }

    var byteCount: Int { layout.byteCount }

    /// Memory of one request; 0 for layers that all have keys and values.
    static func byteCount(_ shape: ModelShape, _ layers: LayerRange) -> Int {
        Layout(shape, layers).byteCount
    }

    /// Where a row's notes of a layer begin.
    func noteOffset(layer: Int) -> Int { Self.noteRowCount * layout.noteOffsets[layer] }

    /// Whether the states behind position `count` can be had again.
    func canTruncate(to count: Int) -> Bool {
        count == positionCount || count == 0 || count == start
            || (start...start + notedRowCount).contains(count)
    }

    /// Goes back to position `count`. Traps where `canTruncate` says no.
    func truncate(to count: Int) {
        precondition(canTruncate(to: count), "the caller asks first")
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

    /// `current` was made of the rows that hold.
    func settle() {
        settledRowCount = pendingRowCount
        pendingRowCount = nil
        isOverwritten = false
    }

    /// A step has written `previous`. `isNoted`: its rows can be taken back.
    func advance(by rowCount: Int, isNoted: Bool) {
        guard rowCount > 0 else { return }
        swap(&current, &previous)
        start = positionCount
        positionCount += rowCount
        notedRowCount = isNoted ? rowCount : 0
        settledRowCount = nil
    }

    /// A step was given up: what it wrote is no state.
    func giveUp() {
        defer { settledRowCount = nil }
        if let settledRowCount, !isOverwritten {
            // Perhaps even `current` was not finished.
            pendingRowCount = settledRowCount
            return
        }
        start = positionCount
        notedRowCount = 0
    }

    // MARK: to another stage

    /// Rows behind `start` that hold: with their notes and `previous`, all behind them follows.
    private var heldRowCount: Int { notedRowCount > 0 ? positionCount - start : 0 }

    /// What travels, in numbers of 4 bytes: `heldRowCount`, the states before these rows, the
    /// notes.
    private var travellingCount: Int { 1 + layout.count + notes.count }
    private static var partSize: Int { Limits.cachePartByteCount / 4 }
    var partCount: Int { (travellingCount + Self.partSize - 1) / Self.partSize }

    /// Those of a part; of them the states and the notes, by their own places.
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

    /// Takes the next part; with the last one, these are the states behind `positionCount`.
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

    /// `previous` has other states now, to which so many of the noted rows are to be added.
    private func goOn(behind positionCount: Int, _ rowCount: Int) {
        start = positionCount - rowCount
        self.positionCount = positionCount
        notedRowCount = rowCount
        pendingRowCount = rowCount > 0 ? rowCount : nil
        if rowCount == 0 { swap(&current, &previous) }
    }

    // MARK: for later requests

    /// Memory of a copy.
    func copyByteCount(positionCount: Int) -> Int {
        4 * (layout.count + notes.count) + MemoryLayout<Digest>.stride * positionCount
    }

    /// - Parameter digests: by position, of all rows up to that one.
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

    /// Goes on behind one of the places of a copy.
    func take(_ kept: KeptStates, at place: Int) {
        precondition(kept.places.contains(place))
        previous.copy(kept.states, count: layout.count)
        notes.copy(kept.notes, count: kept.notes.count)
        goOn(behind: place, place - kept.places.lowerBound)
    }
}

/// A copy of a request's states, for later ones that begin with the same rows.
final class KeptStates {
    /// By position: of all rows up to that one.
    let digests: [Digest]
    /// Behind which positions a request can go on: the last rows are noted.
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

    /// Whether these are the states behind `place` rows, the last of which has this digest, or
    /// behind some that follow.
    func follows(_ digest: Digest, at place: Int) -> Bool {
        place <= digests.count && digests[place - 1] == digest
    }
}

extension ModelShape {
    /// Numbers that a layer keeps of a request in place of keys and values.
    func recurrentSize(ofLayer layer: Int) -> Int {
        let earlierCount = (recurrence?.rowCount ?? 1) - 1
        return switch mixer(ofLayer: layer) {
        case .attention, .latentAttention: 0
        case .convolution: earlierCount * hiddenSize
        case .deltaNet(let net):
            earlierCount * net.mixedSize + net.valueHeadCount * net.headSize * net.headSize
        }
    }

    /// Numbers by which a row changes that.
    func notedSize(ofLayer layer: Int) -> Int {
        switch mixer(ofLayer: layer) {
        case .attention, .latentAttention: 0
        case .convolution: hiddenSize
        case .deltaNet(let net): net.mixedSize + 2 * net.valueHeadCount
        }
    }
}
