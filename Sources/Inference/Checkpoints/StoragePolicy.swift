import Tensors

/// The rule by which an import chooses the type that each weight matrix is stored in.
public enum StoragePolicy: Hashable, Sendable {
    /// Keeps FP8 and every quantized type that has a matmul kernel.
    case compact
    /// Uses only the weight formats that nodes without manifest version 3 can run, which may take
    /// several times the memory.
    case compatible
}

extension ElementType {
    /// The type that a compatible import stores a matrix in: the same type if every node has a
    /// kernel for it, otherwise one that represents its values exactly, and otherwise F16.
    public var compatibleStorage: ElementType {
        switch self {
        case .q8_0, .q4_0, .q4_K, .q5_K, .q6_K: self
        case .q5_0, .iq4_nl: .q8_0
        case .q3_K: .q6_K
        case .tq1_0, .tq2_0, .q1_0, .q2_0, .pq2_0, .ptq1_0: .q4_0
        default: .f16
        }
    }
}

extension TensorEntry {
    /// The element type of a tensor's bytes in its file. FP8 with scales is otherwise presented as
    /// Float32.
    var typeInFile: ElementType { scales?.block == nil ? type : .f8e4m3 }

    /// Whether a tensor is an FP8 matrix in which the weights of each stored block share a scale.
    var fitsFloat8Blocks: Bool {
        guard let block = scales?.block, change == .none else { return false }
        let runs = arrangement?.columns.runs(count: columnCount) ?? []
        let edges =
            [columnCount, block.columnCount, block.matrixColumnCount, arrangement?.rows.unit ?? 0]
            + runs.flatMap { [$0.lowerBound, $0.upperBound] }
        return edges.allSatisfy { $0 % WeightFormat.float8.blockInputCount == 0 }
    }
}

/// A conversion that an import applies to matrices of one element type.
public struct Conversion: Hashable, Sendable {
    public var from: ElementType
    public var to: ElementType
    public var tensorCount: Int

    /// Whether a model import converts matrices of this element type without loss.
    public var isExact: Bool { to != .f16 || from == .f16 }
}

extension Checkpoint {
    /// Returns the type that a checkpoint's matrix is stored in after import.
    ///
    /// - Parameter keepsMXFP4: whether a compatible import keeps MXFP4, which it does in models
    ///   that only nodes with that kernel can run.
    public func storage(of entry: TensorEntry, keepsMXFP4: Bool = false) -> ElementType {
        if storagePolicy == .compact, entry.fitsFloat8Blocks { return .f8e4m3 }
        let isAllowed = storagePolicy == .compact || entry.type == .mxfp4 && keepsMXFP4
        return isAllowed && entry.type.weightFormat?.holds(inputCount: entry.columnCount) == true
            ? entry.type : entry.type.compatibleStorage
    }

    /// Returns the format conversions that importing a checkpoint applies to its matrices, most
    /// frequent first.
    public func conversions(keepsMXFP4: Bool) -> [Conversion] {
        var conversions: [Conversion] = []
        for tensor in tensors where tensor.shape.count > 1 && !tensor.byteRange.isEmpty {
            let (from, to) = (tensor.typeInFile, storage(of: tensor, keepsMXFP4: keepsMXFP4))
            if let index = conversions.firstIndex(where: { ($0.from, $0.to) == (from, to) }) {
                conversions[index].tensorCount += 1
            } else {
                conversions.append(Conversion(from: from, to: to, tensorCount: 1))
            }
        }
        return conversions.sorted { $0.tensorCount > $1.tensorCount }
    }
}
