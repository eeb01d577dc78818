/// What the name of an mmproj file, which holds a GGUF model's vision encoder, says about it, as in
/// `mmproj-gemma-3-4b-it-F16.gguf`.
public struct ProjectorName: Hashable, Sendable {
    /// The precisions of mmproj files in order of preference. An import stores F16 unchanged.
    private static let precisions = ["f16", "bf16", "f32", "q8_0"]

    /// The position of an mmproj file's precision in the order of preference, 0 being the best.
    public let rank: Int
    /// The letters and digits by which an mmproj file's name identifies its model; empty for a
    /// generic name such as `mmproj-model-f16.gguf`.
    public let model: String

    /// Parses a file name. Returns nil unless it is that of an mmproj file.
    public init?(_ fileName: String) {
        let name = fileName.lowercased()
        guard name.hasSuffix(".gguf"), name.contains("mmproj") else { return nil }
        let words = name.dropLast(".gguf".count).replacing("fp16", with: "f16")
            .replacing("fp32", with: "f32").replacing("q8_0", with: "q8")
            .split { !$0.isLetter && !$0.isNumber }.map { $0 == "q8" ? "q8_0" : String($0) }
        rank = Self.precisions.firstIndex(where: words.contains) ?? Self.precisions.count
        model = words.filter { !(Self.precisions + ["mmproj", "model"]).contains($0) }.joined()
    }

    /// Whether an mmproj file is named after the model that has the given name or file name.
    public func names(_ modelName: String) -> Bool {
        !model.isEmpty && Self.plain(modelName).contains(model)
    }

    /// Reduces a model name to lowercase letters and digits, since tools punctuate it differently.
    public static func plain(_ name: String) -> String {
        name.lowercased().filter { $0.isLetter || $0.isNumber }
    }
}
