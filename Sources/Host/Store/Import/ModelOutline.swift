public import Checkpoints
import Glibc
public import Platform
import Primitives
import Tensors
public import Transformers
import Wire

/// A model's shape, layout and metadata, read without loading its weights.
public final class ModelOutline: Sendable {
    public let shape: ModelShape
    /// The tensor layout of each of a model's pieces: first the piece with the embedding and output
    /// head, then one per layer.
    public let layouts: [PieceLayout]
    /// The size of each of a model's pieces other than the MTP layer and the vision encoder.
    /// Unlike the layouts, these are right for pieces that are not on disk.
    public let pieceByteCounts: [Int]
    /// The version of a model's manifest, which tells which nodes can run it.
    public let manifestVersion: UInt8
    /// The size in bytes of the model's multi-token prediction (MTP) layer; 0 if it has none.
    public let mtpByteCount: Int
    /// The size in bytes of the model's vision encoder; 0 if it has none.
    public let visionByteCount: Int
    /// The name of a stored model, or the one in a model's files.
    public let name: String
    /// The license named in the model's files, or empty.
    public let license: String
    public let advisedSampling: SamplingDefaults

    /// Reads a stored model's shape, tensor layout and metadata without loading its weights. Pieces
    /// that are not on disk are assumed to be Float16.
    public init(_ model: StoredModel, store: ModelStore) throws(DataError) {
        do {
            let shape = try ModelShape(decoding: model.manifest.shape)
            var layouts: [PieceLayout] = []
            for (index, entry) in model.manifest.pieces.prefix(1 + shape.layerCount).enumerated() {
                let byteCount = PieceLayout.headerByteCount
                let path = store.place(of: entry)?.files.complete(entry.root)
                let header =
                    try path.map { try File($0, O_RDONLY).read(at: 0, count: byteCount) } ?? []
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
        pieceByteCounts = model.manifest.pieces.prefix(layouts.count).map {
            Int(clamping: $0.byteCount)
        }
        visionByteCount =
            model.manifest.visionIndex.map { Int(model.manifest.pieces[$0].byteCount) } ?? 0
        manifestVersion = model.manifest.version
        (name, license) = (model.manifest.name, model.manifest.license)
        advisedSampling = store.advisedSampling(of: model.manifest.digest)
    }

    /// Reads the shape, tensor layout and metadata that a checkpoint would have after import,
    /// without converting it. Throws if it cannot be imported.
    public init(_ checkpoint: Checkpoint) throws(DataError) {
        let builder = try ModelBuilder(checkpoint)
        shape = builder.text.shape
        let all = (0..<builder.text.pieceCount).map { builder.text.layout(of: $0) }
        visionByteCount = builder.visionIndex.map { builder.pieceByteCounts[$0] } ?? 0
        layouts = all.filter { $0.kind != .mtp }
        pieceByteCounts = layouts.map(\.byteCount)
        manifestVersion = builder.manifestVersion
        mtpByteCount = all.first { $0.kind == .mtp }?.byteCount ?? 0
        license = ((try? checkpoint.metadata.string("general.license")) ?? nil) ?? ""
        (name, advisedSampling) = (ModelStore.name(of: checkpoint), SamplingDefaults(checkpoint))
    }

    /// The model's parameter count. An output head tied to the embedding counts once, and so do
    /// layers that run several times.
    public var parameterCount: Int {
        var layouts = layouts
        if let loop = shape.depthAttention?.loop {
            let first = 1 + loop.start
            layouts.removeSubrange(first + loop.count..<first + loop.count * loop.passCount)
        }
        return layouts.flatMap(\.sections).reduce(0) { sum, section in
            section.role == .tokenizer ? sum : sum + section.rowCount * section.columnCount
        }
    }

    /// The quantization formats of a model's weight matrices, the most common first, such as `F16`
    /// or `Q4_K and Q6_K`. A piece that is not on disk counts only if it has the size of Float16.
    public var quantisation: String {
        var counts = OrderedTable<String, Int>()
        let known = zip(layouts, pieceByteCounts).filter { $0.byteCount == $1 }.map(\.0)
        guard !known.isEmpty else { return "unknown" }
        for section in known.flatMap(\.sections) {
            guard let name = section.format.weightFormat?.name else { continue }
            counts[name] = (counts[name] ?? 0) + section.rowCount * section.columnCount
        }
        return counts.keys.sorted { (counts[$0] ?? 0) > (counts[$1] ?? 0) }
            .joined(separator: " and ")
    }
}
