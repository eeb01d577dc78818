public import Checkpoints
import Glibc
public import Platform
import Primitives
import Tensors
public import Transformers
import Wire

/// A model's shape, layout and metadata, read without loading its weights.
public struct ModelOutline: Sendable {
    public let shape: ModelShape
    /// The layout of the embedding and output head, followed by that of each layer.
    public let layouts: [PieceLayout]
    /// The size of the MTP layer; 0 if the model has none.
    public let mtpByteCount: Int
    /// The license named in the model's files, or empty.
    public let license: String
    public let advisedSampling: SamplingDefaults

    /// Outlines a stored model. Missing pieces are assumed to be Float16.
    public init(_ model: StoredModel, store: ModelStore) throws(DataError) {
        do {
            let shape = try ModelShape(decoding: model.manifest.shape)
            var layouts: [PieceLayout] = []
            for (index, entry) in model.manifest.pieces.prefix(1 + shape.layerCount).enumerated() {
                let byteCount = PieceLayout.headerByteCount
                let header =
                    model.isComplete[index]
                    ? try File(store.files.complete(entry.root), O_RDONLY).read(
                        at: 0, count: byteCount) : []
                layouts.append(
                    header.isEmpty
                        ? .piece(index, of: shape)
                        : try .piece(index, of: shape, header: header))
            }
            self.shape = shape
            self.layouts = layouts
            mtpByteCount =
                model.manifest.mtpIndex.map {
                    Int(model.manifest.pieces[$0].byteCount)
                } ?? 0
        } catch {
            throw DataError("Cannot read the model \(model.manifest.name): \(error).")
        }
        license = model.manifest.license
        advisedSampling = store.advisedSampling(of: model.manifest.digest)
    }

    /// Outlines a checkpoint as it would be after import. Throws if it cannot be imported.
    public init(_ checkpoint: Checkpoint) throws(DataError) {
        let builder = try ModelStore.builder(of: checkpoint)
        shape = builder.shape
        let all = (0..<builder.pieceCount).map { builder.layout(of: $0) }
        layouts = all.filter { $0.kind != .mtp }
        mtpByteCount = all.first { $0.kind == .mtp }?.byteCount ?? 0
        license = ((try? checkpoint.metadata.string("general.license")) ?? nil) ?? ""
        advisedSampling = SamplingDefaults(checkpoint)
    }

    /// The number of parameters. A tied output head counts once.
    public var parameterCount: Int {
        layouts.flatMap(\.sections).reduce(0) { sum, section in
            section.role == .tokenizer ? sum : sum + section.rowCount * section.columnCount
        }
    }

    /// The formats of the matrices, the most common one first: `F16`, `Q4_K and Q6_K`.
    public var quantisation: String {
        var counts = OrderedTable<String, Int>()
        for section in layouts.flatMap(\.sections) {
            guard let name = section.format.weightFormat?.name else { continue }
            counts[name] = (counts[name] ?? 0) + section.rowCount * section.columnCount
        }
        return counts.keys.sorted { (counts[$0] ?? 0) > (counts[$1] ?? 0) }
            .joined(separator: " and ")
    }
}
