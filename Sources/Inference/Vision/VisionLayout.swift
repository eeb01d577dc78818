import Primitives
import Tensors

/// One weight in a vision encoder's piece: a matrix, or a vector of Float32.
struct VisionSection {
    /// The weight's name, which for most weights is the one that llama.cpp's mmproj files use.
    let name: String
    /// The number of rows of a weight matrix, or nil for a vector.
    var rowCount: Int?
    let columnCount: Int
    var format = WeightFormat.float16

    /// The size of a weight in its piece, padded to a multiple of 64 bytes.
    var byteCount: Int {
        guard let rowCount else { return (4 * columnCount + 63) / 64 * 64 }
        return PanelMatrix.byteCount(outputCount: rowCount, inputCount: columnCount, format: format)
    }

    /// The suffixes of the one-element vectors that bound a linear layer's input and output.
    static let bounds = ["input_min", "input_max", "output_min", "output_max"]

    static func linear(_ name: String, _ outputCount: Int, _ inputCount: Int, hasBias: Bool = false)
        -> [VisionSection]
    {
        [VisionSection(name: name + ".weight", rowCount: outputCount, columnCount: inputCount)]
            + (hasBias ? [VisionSection(name: name + ".bias", columnCount: outputCount)] : [])
    }

    /// The weights of a LayerNorm, which has a bias, or of an RMSNorm, which has none.
    static func norm(_ name: String, _ width: Int, hasBias: Bool = false) -> [VisionSection] {
        (hasBias ? [".weight", ".bias"] : [".weight"]).map {
            VisionSection(name: name + $0, columnCount: width)
        }
    }
}

/// The contents of a vision encoder's piece: a header with its shape and the format of each matrix,
/// followed by the weights.
struct VisionLayout {
    let family: any VisionFamily
    var sections: [VisionSection]

    /// Lists the weights of a valid shape, with all matrices in Float16.
    init(_ shape: VisionShape) {
        let (traits, width) = (shape.kind.family.traits, shape.hiddenSize)
        family = shape.kind.family.init(shape: shape)
        sections = VisionSection.linear(
            "v.patch_embd", width, shape.patchValueCount, hasBias: traits.hasBiases)
        if family.positionRowCount > 0 {
            sections += VisionSection.linear("v.position_embd", family.positionRowCount, width)
        }
        if traits.normsEmbeddings { sections += VisionSection.norm("v.pre_ln", width) }
        for layer in 0..<shape.layerCount { sections += Self.layer("v.blk.\(layer).", of: shape) }
        sections += family.projectorSections
    }

    private static func layer(_ prefix: String, of shape: VisionShape) -> [VisionSection] {
        let traits = shape.kind.family.traits
        let (width, heads, inner) = (shape.hiddenSize, shape.attentionSize, shape.feedForwardSize)
        var norms = [("ln1", width), ("ln2", width)]
        if traits.normsHeads {
            norms += [("attn_q_norm", shape.headSize), ("attn_k_norm", shape.headSize)]
        }
        if traits.hasExtraNorms {
            norms += [("attn_post_norm", width), ("ffn_post_norm", width)]
        }
        var linears = ["attn_q", "attn_k", "attn_v"].map { ($0, heads, width) }
        linears += [
            ("attn_out", width, heads), ("ffn_up", inner, width), ("ffn_down", width, inner),
        ]
        if traits.isGated { linears.append(("ffn_gate", inner, width)) }
        var sections = norms.flatMap {
            VisionSection.norm(prefix + $0, $1, hasBias: traits.hasBiases && !traits.keepsRMSNorm)
        }
        for (name, outputCount, inputCount) in linears {
            sections += VisionSection.linear(
                prefix + name, outputCount, inputCount, hasBias: traits.hasBiases)
            guard shape.options.contains(.clampedLinears) else { continue }
            sections += VisionSection.bounds.map {
                VisionSection(name: "\(prefix)\(name).\($0)", columnCount: 1)
            }
        }
        return sections
    }

    /// Reads the header of a vision encoder's piece, and checks the piece's size against it.
    init(of bytes: WeightBytes) throws(VisionError) {
        var reader = ByteReader(
            bytes.bytes(in: 0..<min(bytes.byteCount, Limits.visionHeaderByteCount)))
        self.init(try VisionShape(from: &reader))
        for index in sections.indices where sections[index].rowCount != nil {
            guard let number = try? reader.readUInt8() else {
                throw .malformed("its header is damaged")
            }
            guard let format = WeightFormat(rawValue: number) else { throw .tooNew }
            guard format.holds(inputCount: sections[index].columnCount) else {
                throw .malformed("\(sections[index].name) cannot have the type \(format)")
            }
            sections[index].format = format
        }
        guard bytes.byteCount == byteCount else {
            throw .malformed("it has \(bytes.byteCount) bytes instead of \(byteCount)")
        }
    }

    /// The header of a vision encoder's piece, padded to a multiple of 64 bytes.
    var header: [UInt8] {
        var writer = ByteWriter()
        family.shape.write(to: &writer)
        writer.write(sections.filter { $0.rowCount != nil }.map(\.format.rawValue))
        return writer.bytes + repeatElement(0, count: -writer.count & 63)
    }

    var byteCount: Int { sections.reduce(header.count) { $0 + $1.byteCount } }
}

/// Views of the weights in a vision encoder's piece, by name.
struct VisionWeights: Sendable {
    private var matrices: [String: PanelMatrix] = [:]
    private var vectors: [String: FloatVector] = [:]
    /// As many Float32 ones as the widest norm without learned weights needs.
    private let ones: WeightBytes

    init(_ bytes: WeightBytes, layout: VisionLayout) {
        let shape = layout.family.shape
        var writer = ByteWriter()
        for _ in 0..<max(shape.hiddenSize, shape.headSize) { writer.write(Float(1).bitPattern) }
        ones = WeightBytes(copying: writer.bytes)
        var offset = layout.header.count
        for section in layout.sections {
            if let rowCount = section.rowCount {
                matrices[section.name] = PanelMatrix(
                    bytes: bytes, byteOffset: offset, outputCount: rowCount,
                    inputCount: section.columnCount, format: section.format)
            } else {
                vectors[section.name] = FloatVector(
                    bytes: bytes, byteOffset: offset, count: section.columnCount)
            }
            offset += section.byteCount
        }
    }

    /// Returns a vision encoder's matrix. Traps unless the encoder's layout lists it.
    func matrix(_ name: String) -> PanelMatrix {
        guard let matrix = matrices[name] else { preconditionFailure("there is no \(name)") }
        return matrix
    }

    /// Returns a vision encoder's vector. Traps unless the encoder's layout lists it.
    func vector(_ name: String) -> FloatVector {
        guard let vector = vectors[name] else { preconditionFailure("there is no \(name)") }
        return vector
    }

    func optionalVector(_ name: String) -> FloatVector? { vectors[name] }

    /// The weights of a norm that has no learned ones.
    func ones(_ count: Int) -> FloatVector { FloatVector(bytes: ones, byteOffset: 0, count: count) }
}
