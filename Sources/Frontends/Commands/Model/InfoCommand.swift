import Checkpoints
import JSON
import Primitives
import Store
import Tensors
import Transformers
import Wire

/// `bored model info`: shows a model's architecture and memory requirements.
enum InfoCommand: Command {
    static let specification = CommandSpecification(
        "model info", "show a model's architecture and memory requirements", operands: "SOURCE",
        operandCount: 1...1, options: [.data, .config, .json], notes: [ModelSource.note])

    static func run(_ settings: Settings) throws -> Int32 {
        let source = try ModelSource.open(settings.operands[0], settings)
        let outline: ModelOutline
        do {
            outline = try source.outline()
        } catch {
            // Describe the file anyway. The error explains what is unsupported.
            if case .checkpoint(let checkpoint, _) = source {
                show(CheckpointSummary(checkpoint), settings, missing: "\(error)")
            }
            throw error
        }
        show(outline, named: source.name, settings)
        return 0
    }

    private static func show(_ outline: ModelOutline, named name: String, _ settings: Settings) {
        let shape = outline.shape
        let layerByteCounts = Array(outline.pieceByteCounts.dropFirst())
        let cacheByteCount = RequestKVCache.byteCount(
            shape: shape, layers: shape.layers, positionCount: 1_024)
        let stateByteCount = RequestKVCache.byteCount(
            shape: shape, layers: shape.layers, positionCount: 0)
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("name", name)
            line.add("architecture", shape.architecture.name)
            line.add("parameters", outline.parameterCount)
            line.add("quantisation", outline.quantisation)
            line.add("layers", shape.layerCount)
            line.add("hiddenSize", shape.hiddenSize)
            line.add("heads", shape.attention.headCount)
            line.add("keyValueHeads", shape.attention.keyValueHeadCount)
            line.add("headSize", shape.attention.headSize)
            line.add("feedForwardSize", shape.feedForward.size)
            line.add("vocabulary", shape.vocabularySize)
            line.add("context", shape.contextLength)
            line.add("window", shape.attention.window ?? 0)
            line.add("ropeBase", Double(shape.rotation.base))
            line.add("experts", shape.feedForward.experts.count)
            line.add("usedExperts", shape.feedForward.experts.usedCount)
            line.add("denseLayers", shape.feedForward.experts.denseLayers.count { $0 })
            line.add("denseFeedForwardSize", shape.feedForward.experts.denseSize)
            line.add("endsBytes", outline.pieceByteCounts[0])
            line.add("layerBytes", layerByteCounts)
            if outline.mtpByteCount > 0 { line.add("mtpLayerBytes", outline.mtpByteCount) }
            line.add("acceptsImages", outline.visionByteCount > 0)
            if outline.visionByteCount > 0 {
                line.add("visionEncoderBytes", outline.visionByteCount)
            }
            line.add("cacheBytesPer1kPositions", cacheByteCount)
            line.add("license", outline.license)
            line.add("advisedSampling", JSONLine(outline.advisedSampling))
            return Console.line(line.text)
        }
        let rows = [
            ["name", name],
            ["architecture", shape.architecture.name],
            ["parameters", "\(outline.parameterCount)"],
            ["quantization", outline.quantisation],
            [
                "shape",
                "\(shape.layerCount) layers, hidden size \(shape.hiddenSize), "
                    + "\(shape.attention.headCount) heads of size \(shape.attention.headSize), "
                    + "\(shape.attention.keyValueHeadCount) KV heads, "
                    + feedForward(shape) + ", vocabulary \(shape.vocabularySize)",
            ],
            ["context", context(shape)],
            ["embedding and head memory", size(UInt64(outline.pieceByteCounts[0]))],
            ["memory per layer", range(of: layerByteCounts)],
            ["MTP layer memory", optionalSize(outline.mtpByteCount)],
            ["vision encoder memory", optionalSize(outline.visionByteCount)],
            [
                "KV cache per 1024 tokens",
                size(UInt64(cacheByteCount - stateByteCount))
                    + (stateByteCount == 0
                        ? "" : ", and \(size(UInt64(stateByteCount))) per request"),
            ],
            ["license", outline.license.isEmpty ? "-" : outline.license],
            ["recommended sampling", sampling(outline.advisedSampling)],
        ]
        for line in columns(rows) { Console.line(line) }
    }
}

extension InfoCommand {
    /// Prints the metadata of a model that this program cannot run.
    private static func show(
        _ model: CheckpointSummary, _ settings: Settings, missing: String
    ) {
        let types = model.types.joined(separator: " and ")
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("name", settings.operands[0])
            line.add("architecture", model.architecture)
            line.add("parameters", model.parameterCount)
            line.add("quantisation", types)
            if let count = model.layerCount { line.add("layers", count) }
            if let size = model.hiddenSize { line.add("hiddenSize", size) }
            if let length = model.contextLength { line.add("context", length) }
            if let count = model.expertCount { line.add("experts", count) }
            if let count = model.usedExpertCount { line.add("usedExperts", count) }
            line.add("license", model.license)
            line.add("missing", missing)
            return Console.line(line.text)
        }
        let shape = [
            model.layerCount.map { "\($0) layers" }, model.hiddenSize.map { "hidden size \($0)" },
            model.expertCount.map { "\($0) experts" },
        ].compactMap(\.self).joined(separator: ", ")
        let rows = [
            ["name", settings.operands[0]],
            ["architecture", model.architecture],
            ["parameters", "\(model.parameterCount)"],
            ["quantization", types],
            ["shape", shape],
            ["context", model.contextLength.map { "\($0) tokens" } ?? ""],
            ["weights", size(UInt64(model.byteCount))],
            ["license", model.license],
            ["supported", "no"],
        ]
        for line in columns(rows.map { [$0[0], $0[1].isEmpty ? "-" : $0[1]] }) {
            Console.line(line)
        }
    }
}

/// Formats a range of sizes, such as `68.6 KiB to 69.1 KiB`.
private func range(of byteCounts: [Int]) -> String {
    let (least, most) = (byteCounts.min() ?? 0, byteCounts.max() ?? 0)
    return least == most
        ? size(UInt64(most)) : "\(size(UInt64(least))) to \(size(UInt64(most)))"
}

/// Formats sampling defaults with their option names, such as `temperature 0.6, top-k 20`.
private func sampling(_ advice: SamplingDefaults) -> String {
    let parts = advice.values.map { name, value in
        let digits = JSONText.number(value)
        let number = digits.hasSuffix(".0") ? String(digits.dropLast(2)) : digits
        return name.replacing("_", with: "-") + " " + number
    }
    let count = advice.suppressedIDs.count
    return advice.isEmpty
        ? "-"
        : (parts + (count > 0 ? [counted(count, "suppressed token")] : [])).joined(separator: ", ")
}

private func optionalSize(_ byteCount: Int) -> String {
    byteCount > 0 ? size(UInt64(byteCount)) : "none"
}

/// Describes a model's context length, as in `4096 tokens; 3 of 6 layers use a sliding window of
/// 1024`.
private func context(_ shape: ModelShape) -> String {
    let count = shape.attention.windowedLayers.count { $0 }
    guard count > 0, let window = shape.attention.window else {
        return "\(shape.contextLength) tokens"
    }
    return "\(shape.contextLength) tokens; \(count) of \(shape.layerCount) layers use a sliding "
        + "window of \(window)"
}

private func feedForward(_ shape: ModelShape) -> String {
    let experts = shape.feedForward.experts
    let size = "feed-forward \(shape.feedForward.size)"
    guard experts.count > 0 else { return size }
    let text = "\(experts.usedCount) of \(experts.count) experts, \(size) each"
    let count = experts.denseLayers.count { $0 }
    guard count > 0 else { return text }
    let layers = count == 1 ? "1 layer" : "\(count) layers"
    return "\(text) (dense in \(layers), size \(experts.denseSize))"
}

extension ModelSource {
    /// Reads a model's shape and metadata without loading its weights. Throws if this program
    /// cannot run the model.
    fileprivate func outline() throws -> ModelOutline {
        switch self {
        case .stored(let model, let store): return try ModelOutline(model, store: store)
        case .checkpoint(var checkpoint, let path):
            let vision: VisionSource = ModelFiles.isThere(path) ? .automatic : .none
            _ = try ModelFiles.addVision(from: vision, to: &checkpoint, at: path)
            return try ModelOutline(checkpoint)
        }
    }
}
