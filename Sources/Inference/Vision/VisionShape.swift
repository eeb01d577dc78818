import Images
import Primitives
import Tensors

/// The dimensions and settings of a vision encoder, which the header of its piece stores. Nothing
/// may be computed from them until `flaw` is nil.
struct VisionShape: Hashable, Sendable {
    /// The family of a vision encoder, by its number in a piece.
    enum Kind: UInt8, CaseIterable, Sendable {
        case smolVLM = 1
        case qwen3VL, pixtral, gemma3, gemma4, glmOCR

        var family: any VisionFamily.Type {
            switch self {
            case .smolVLM: SmolVLM.self
            case .qwen3VL: Qwen3VL.self
            case .pixtral: Pixtral.self
            case .gemma3: Gemma3.self
            case .gemma4: Gemma4.self
            case .glmOCR: GLMOCR.self
            }
        }
    }

    /// The variations among the vision encoders of one family.
    struct Options: OptionSet, Hashable, Sendable {
        let rawValue: UInt8

        /// A large image is cut into tiles, which are followed by an overview (SmolVLM).
        static let splitsImages = Options(rawValue: 1)
        /// The linear layers that project patches to the text model's width have biases (Pixtral).
        static let projectorBiases = Options(rawValue: 2)
        /// A transformer layer's linear layers clamp their inputs and outputs (Gemma 4).
        static let clampedLinears = Options(rawValue: 4)
        /// Pooled patches are shifted and scaled before their projection (Gemma 4).
        static let standardizes = Options(rawValue: 8)
    }

    var kind: Kind
    var options: Options = []
    var layerCount = 0
    var hiddenSize = 0
    var headCount = 0
    var headSize = 0
    var feedForwardSize = 0
    /// The hidden size of the text model, to which image tokens are projected.
    var outputSize = 0
    /// The side of a square image patch, in pixels.
    var patchSize = 0
    /// The side of the square of patches that becomes one image token.
    var mergeSize = 0
    /// The number of learned patch positions along each axis of an image, or 0 if there are none.
    var positionCount = 0
    /// The image processor's size settings. Each family defines their unit, and unused ones are 0.
    var sizeMinimum = 0
    var sizeMaximum = 0
    /// The filter that resizes images, by Pillow's number for it.
    var filterNumber = 3
    var activation = Activation.geluTanh
    /// The epsilon of the vision transformer's norms, and that of the norm in its projector.
    var epsilon: Float = 1e-6
    var projectorEpsilon: Float = 1e-6
    var ropeBase: Float = 10_000
    /// The mean and standard deviation by which a pixel's red, green and blue are normalized.
    var means: [Float] = [0.5, 0.5, 0.5]
    var deviations: [Float] = [0.5, 0.5, 0.5]
    /// The ascending vision layers whose outputs are added to the text model's first layers.
    var deepStackLayers: [Int] = []
    /// The text of the token whose embedding an image's features replace.
    var imageToken = ""

    /// The side in pixels of the square that one image token covers.
    var tokenSide: Int { patchSize * mergeSize }
    var patchesPerToken: Int { mergeSize * mergeSize }
    var patchValueCount: Int { 3 * patchSize * patchSize }
    var attentionSize: Int { headCount * headSize }
    /// The number of features of all the patches that make up one image token.
    var mergedSize: Int { hiddenSize * patchesPerToken }
    var outputWidth: Int { outputSize * (1 + deepStackLayers.count) }
    var filter: ResamplingFilter { [.lanczos, .bilinear, .bicubic][filterNumber - 1] }

    /// The most image tokens that one tile can have.
    var tileTokenLimit: Int { min(Limits.imageTokenCount, Limits.tilePatchCount / patchesPerToken) }

}

// MARK: validation

extension VisionShape {
    static let layerCounts = 1...128
    static let patchSizes = 1...32
    static let mergeSizes = 1...8

    /// Describes the first of a vision encoder's settings that is out of range, or is nil if all
    /// are valid.
    var flaw: String? {
        let counts: [(name: String, value: Int, range: ClosedRange<Int>)] = [
            ("layer count", layerCount, Self.layerCounts), ("hidden size", hiddenSize, 1...4_096),
            ("head count", headCount, 1...64), ("head size", headSize, 1...256),
            ("MLP size", feedForwardSize, 1...32_768), ("output size", outputSize, 1...32_768),
            ("patch size", patchSize, Self.patchSizes), ("merge size", mergeSize, Self.mergeSizes),
            ("position count", positionCount, 0...16_384),
            ("resampling filter", filterNumber, 1...3),
            ("minimum image size", sizeMinimum, 0...1 << 30),
            ("maximum image size", sizeMaximum, 0...1 << 30),
        ]
        if let (name, value, range) = counts.first(where: { !$0.range.contains($0.value) }) {
            return "its \(name) is \(value), not \(range.lowerBound) to \(range.upperBound)"
        }
        guard attentionSize <= 4_096, mergedSize <= 65_536, outputWidth <= 32_768 else {
            return "its layers are too wide"
        }
        guard [epsilon, projectorEpsilon].allSatisfy({ $0 > 0 && $0 < 1 }),
            ropeBase >= 1, ropeBase.isFinite, means.count == 3, deviations.count == 3,
            means.allSatisfy(\.isFinite), deviations.allSatisfy({ $0 > 0 && $0.isFinite })
        else { return "a norm's epsilon, the RoPE base or the pixel normalization is out of range" }
        guard deepStackLayers.allSatisfy((0..<layerCount).contains),
            zip(deepStackLayers, deepStackLayers.dropFirst()).allSatisfy(<),
            kind == .qwen3VL || deepStackLayers.isEmpty
        else { return "its DeepStack layers are out of order or out of range" }
        guard !imageToken.isEmpty else { return "it has no image token" }
        let family = kind.family.init(shape: self)
        return family.isValid ? nil : "its sizes do not fit a \(kind.family.name) encoder"
    }
}

// MARK: coding

extension VisionShape {
    private static let version: UInt8 = 1
    /// The activation functions of a vision encoder's MLP, by their number in a piece.
    private static let activations: [Activation] = [.silu, .geluTanh, .geluErf]

    /// The integer fields of a vision encoder's shape, in the order in which a piece stores them.
    private static var counts: [WritableKeyPath<VisionShape, Int>] {
        [
            \.layerCount, \.hiddenSize, \.headCount, \.headSize, \.feedForwardSize, \.outputSize,
            \.patchSize, \.mergeSize, \.positionCount, \.sizeMinimum, \.sizeMaximum, \.filterNumber,
        ]
    }

    func write(to writer: inout ByteWriter) {
        let activation = UInt8(Self.activations.firstIndex(of: activation) ?? 0)
        writer.write([Self.version, kind.rawValue, options.rawValue, activation])
        for field in Self.counts { writer.write(UInt32(self[keyPath: field])) }
        for number in [epsilon, projectorEpsilon, ropeBase] + means + deviations {
            writer.write(number.bitPattern)
        }
        writer.writeBlob(deepStackLayers.map { UInt8($0) })
        writer.writeString(imageToken)
    }

    /// Reads and validates a vision encoder's shape at the start of its piece.
    init(from reader: inout ByteReader) throws(VisionError) {
        guard let codes = try? reader.readBytes(4) else { throw .malformed("it has no header") }
        guard codes[0] == Self.version, let kind = Kind(rawValue: codes[1]), codes[2] < 16,
            codes[3] < Self.activations.count
        else { throw .tooNew }
        self.init(kind: kind, options: Options(rawValue: codes[2]))
        activation = Self.activations[Int(codes[3])]
        do throws(WireError) {
            for field in Self.counts { self[keyPath: field] = Int(try reader.readUInt32()) }
            var numbers: [Float] = []
            for _ in 0..<9 { numbers.append(Float(bitPattern: try reader.readUInt32())) }
            (epsilon, projectorEpsilon, ropeBase) = (numbers[0], numbers[1], numbers[2])
            (means, deviations) = (Array(numbers[3..<6]), Array(numbers[6...]))
            deepStackLayers = try reader.readBlob(limit: Self.layerCounts.upperBound).map(Int.init)
            imageToken = try reader.readString(limit: 64)
        } catch {
            throw .malformed("its header is damaged")
        }
        if let flaw { throw .malformed(flaw) }
    }
}
