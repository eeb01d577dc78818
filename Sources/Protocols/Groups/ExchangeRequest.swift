import Primitives

/// A matmul of an exchange. It names its weights by their place in a piece, so a helper needs to
/// know nothing about layers.
public struct Matmul: Hashable, Sendable {
    /// The piece's index in the manifest.
    public var piece: Int
    public var byteOffset: Int
    /// The weight format's number in a piece header.
    public var format: UInt8
    public var outputCount: Int
    public var inputCount: Int
    public var rowCount: Int
    /// Where its input rows start among those of the request.
    public internal(set) var inputOffset = 0

    public init(
        piece: Int, byteOffset: Int, format: UInt8, outputCount: Int, inputCount: Int, rowCount: Int
    ) {
        (self.piece, self.byteOffset, self.format) = (piece, byteOffset, format)
        (self.outputCount, self.inputCount, self.rowCount) = (outputCount, inputCount, rowCount)
    }

    public var panelCount: Int { (outputCount + Cell.outputCount - 1) / Cell.outputCount }
}

/// Makes the only matmul of an exchange the gate of a feed-forward network, whose outputs are
/// activation(gate x) * (up x).
public struct Gating: Hashable, Sendable {
    /// The activation function's number, from 1.
    public var activation: UInt8
    /// Where the up projection starts in the gate's piece. It has the gate's sizes and format.
    public var byteOffset: Int

    public init(activation: UInt8, byteOffset: Int) {
        (self.activation, self.byteOffset) = (activation, byteOffset)
    }
}

/// The outputs of one panel of a matmul for one input row.
public struct Cell: Hashable, Sendable {
    public static let outputCount = 32
    /// Its size in Float32, and in the 8 bits of a gated matmul.
    public static let byteCount = 4 * outputCount
    static let gatedByteCount = outputCount + 4

    public let matmul: Int
    public let panel: Int
    public let row: Int
}

/// Consecutive panels of one matmul.
public struct MatmulSlice: Hashable, Sendable {
    public let matmul: Int
    public let panels: Range<Int>
}

/// The part of every matmul's panels that one member computes.
public struct Share: Hashable, Sendable {
    public static let whole = 4_096

    var lower = 0
    var upper = 0

    var size: Int { upper - lower }

    /// The largest share of some weights that fits in a helper's spare memory. The kernel maps the
    /// pages around those that are read, which for the small matrices of experts adds about a sixth
    /// of all their weights to any share.
    public static func limit(spareByteCount: UInt64, of byteCount: UInt64, hasExperts: Bool) -> Int
    {
        guard spareByteCount < byteCount else { return whole }
        let part = Double(spareByteCount) / Double(byteCount) - (hasExperts ? 1.0 / 6 : 0)
        return Int(max(0, part) * Double(whole))
    }

    public func panels(of matmul: Matmul) -> Range<Int> {
        let (count, half) = (matmul.panelCount, Self.whole / 2)
        return (count * lower + half) / Self.whole..<(count * upper + half) / Self.whole
    }
}

/// The matmuls that a leader shares at once, with their inputs, as they go on the wire. Cells are
/// numbered by matmul, then panel, then row.
public struct ExchangeRequest: Sendable {
    private static let headerByteCount = 15
    private static let entryByteCount = 20

    public private(set) var matmuls: [Matmul] = []
    public var gating: Gating?
    public private(set) var cellCount = 0
    public var bytes = [UInt8](repeating: 0, count: Limits.exchangeByteCount)
    private var firstCells: [Int] = []
    private(set) var inputByteCount = 0

    init() {
        matmuls.reserveCapacity(Limits.exchangeMatmulCount)
        firstCells.reserveCapacity(Limits.exchangeMatmulCount)
    }

    private var tableEnd: Int { Self.headerByteCount + matmuls.count * Self.entryByteCount }
    public var byteCount: Int { tableEnd + inputByteCount }
    public var cellByteCount: Int { gating == nil ? Cell.byteCount : Cell.gatedByteCount }
    var cellsPerDatagram: Int { ExchangeDatagram.bodyByteCount / cellByteCount }
    /// The size that the header states, once the first fragment has arrived.
    var statedByteCount: Int { bytes.span.integer(at: 0, size: 4) }

    /// Where a matmul's input starts in `bytes`, once all matmuls have been added.
    public func inputStart(of matmul: Int) -> Int { tableEnd + matmuls[matmul].inputOffset }

    mutating func removeAll() {
        matmuls.removeAll(keepingCapacity: true)
        firstCells.removeAll(keepingCapacity: true)
        (cellCount, inputByteCount, gating) = (0, 0, nil)
    }

    /// Adds a matmul. Returns false if that exceeds a limit.
    ///
    /// - Parameter count: The size of its input, or 0 if it has that of the previous one.
    mutating func add(_ matmul: Matmul, inputByteCount count: Int) -> Bool {
        var matmul = matmul
        matmul.inputOffset = count == 0 ? matmuls.last?.inputOffset ?? 0 : inputByteCount
        inputByteCount += count
        return append(matmul) && byteCount <= bytes.count
    }

    private mutating func append(_ matmul: Matmul) -> Bool {
        guard matmuls.count < Limits.exchangeMatmulCount, matmul.outputCount > 0,
            (1...Limits.exchangeRowCount).contains(matmul.rowCount)
        else { return false }
        matmuls.append(matmul)
        firstCells.append(cellCount)
        cellCount += matmul.panelCount * matmul.rowCount
        return cellCount <= Limits.exchangeCellCount
    }

    func cells(of slice: MatmulSlice) -> Range<Int> {
        let (first, rowCount) = (firstCells[slice.matmul], matmuls[slice.matmul].rowCount)
        return first + slice.panels.lowerBound * rowCount..<first + slice.panels.upperBound
            * rowCount
    }

    func cell(_ number: Int) -> Cell {
        var (matmul, end) = (0, matmuls.count)
        while end - matmul > 1 {
            let middle = (matmul + end) / 2
            if firstCells[middle] <= number { matmul = middle } else { end = middle }
        }
        let (panel, row) = (number - firstCells[matmul])
            .quotientAndRemainder(dividingBy: matmuls[matmul].rowCount)
        return Cell(matmul: matmul, panel: panel, row: row)
    }

    func cellCount(of share: Share) -> Int {
        matmuls.reduce(0) { $0 + share.panels(of: $1).count * $1.rowCount }
    }

    /// Writes the header and the table of matmuls for the helper that computes `share`.
    mutating func encode(_ share: Share) {
        var offset = 0
        func write(_ value: Int, _ size: Int) {
            bytes.write(integer: value, at: offset, size: size)
            offset += size
        }
        write(byteCount, 4)
        write(share.lower, 2)
        write(share.upper, 2)
        write(Int(gating?.activation ?? 0), 1)
        write((gating?.byteOffset ?? 0) / 64, 4)
        write(matmuls.count, 2)
        for matmul in matmuls {
            write(matmul.piece, 2)
            write(Int(matmul.format), 1)
            write(matmul.rowCount, 1)
            write(matmul.byteOffset / 64, 4)
            write(matmul.outputCount, 4)
            write(matmul.inputCount, 4)
            write(matmul.inputOffset, 4)
        }
    }

    /// Reads the header and the table of matmuls. Returns the share, or nil if they are malformed.
    mutating func decode() -> Share? {
        removeAll()
        var offset = 4
        func read(_ size: Int) -> Int {
            offset += size
            return bytes.span.integer(at: offset - size, size: size)
        }
        let share = Share(lower: read(2), upper: read(2))
        let gating = Gating(activation: UInt8(read(1)), byteOffset: 64 * read(4))
        if gating.activation != 0 { self.gating = gating }
        for _ in 0..<read(2) {
            let (piece, format, rowCount) = (read(2), UInt8(read(1)), read(1))
            var matmul = Matmul(
                piece: piece, byteOffset: 64 * read(4), format: format, outputCount: read(4),
                inputCount: read(4), rowCount: rowCount)
            matmul.inputOffset = read(4)
            guard append(matmul) else { return nil }
        }
        inputByteCount = statedByteCount - tableEnd
        let isValid =
            share.lower <= share.upper && share.upper <= Share.whole
            && (self.gating == nil || matmuls.count == 1)
        return isValid && matmuls.allSatisfy { $0.inputOffset < inputByteCount } ? share : nil
    }
}

/// Walks through the panels of a share, in the order of their cells.
struct ShareCursor: Sendable {
    private var share = Share()
    private var (matmul, panel) = (0, 0)
    /// The number of cells that have not been taken yet.
    private(set) var cellCount = 0

    init() {}

    init(_ share: Share, of request: ExchangeRequest) {
        (self.share, cellCount) = (share, request.cellCount(of: share))
    }

    /// Appends whole panels to `slices` until they have at least `count` cells, or none is left.
    mutating func take(_ count: Int, of request: ExchangeRequest, into slices: inout [MatmulSlice])
    {
        var wanted = count
        while wanted > 0, cellCount > 0 {
            let rowCount = request.matmuls[matmul].rowCount
            let left = share.panels(of: request.matmuls[matmul]).dropFirst(panel)
            let panels = left.prefix((wanted - 1) / rowCount + 1)
            if !panels.isEmpty { slices.append(MatmulSlice(matmul: matmul, panels: panels)) }
            wanted -= panels.count * rowCount
            cellCount -= panels.count * rowCount
            (matmul, panel) = panels == left ? (matmul + 1, 0) : (matmul, panel + panels.count)
        }
    }
}

extension Span<UInt8> {
    /// Reads a little-endian integer. Unlike `ByteReader`, it needs no array of its own.
    func integer(at offset: Int, size: Int) -> Int {
        var value = 0
        for index in 0..<size { value |= Int(self[offset + index]) &<< (8 * index) }
        return value
    }
}

extension [UInt8] {
    mutating func write(integer value: Int, at offset: Int, size: Int) {
        for index in 0..<size {
            self[offset + index] = UInt8(truncatingIfNeeded: value >> (8 * index))
        }
    }
}
