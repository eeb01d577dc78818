import JSON

/// Diagnoses a directory that has other files in place of the expected model files.
public enum OtherFiles {
    /// Unsupported weight formats, recognized by file name.
    private static let formats: [(start: String, end: String, format: String)] = [
        ("pytorch_model", ".bin", "PyTorch's pickle format"),
        ("consolidated", ".pth", "PyTorch's pickle format"), ("", ".pt", "PyTorch's pickle format"),
        ("", ".pth", "PyTorch's pickle format"), ("", ".ckpt", "PyTorch's pickle format"),
        ("", ".onnx", "ONNX"), ("tf_model", ".h5", "TensorFlow's format"),
        ("flax_model", ".msgpack", "Flax's format"),
    ]
    /// The name prefixes of training state files, which are not model weights.
    private static let ofTraining = ["optimizer", "scheduler", "rng_state", "training_args"]

    /// Whether a file name indicates weights in an unsupported format.
    public static func isWeights(_ name: String) -> Bool { format(of: name) != nil }

    /// Returns the error for a file that was given as a model but is not GGUF, or nil if its name
    /// does not reveal its format.
    public static func error(forNamed name: String) -> CheckpointError? {
        let format = name.hasSuffix(".bin") ? formats[0].format : format(of: name)
        return format.map { .otherFormat(file: name, format: $0) }
    }

    private static func format(of name: String) -> String? {
        guard !ofTraining.contains(where: { name.hasPrefix($0) }) else { return nil }
        return formats.first { name.hasPrefix($0.start) && name.hasSuffix($0.end) }?.format
    }

    /// Returns the most helpful error for a model directory that lacks a required file, based on
    /// what it contains instead, such as a LoRA adapter or PyTorch weights.
    static func error(
        in files: HuggingFaceFiles, without missing: String
    ) -> CheckpointError {
        let name = "adapter_config.json"
        if let json = try? files.json(name) {
            return .notModel(file: name, but: adapter(of: json["base_model_name_or_path"]?.string))
        }
        for file in files.files {
            guard let format = format(of: file.name) else { continue }
            return .otherFormat(file: file.name, format: format)
        }
        return .missingFile(name: missing, wantedBy: "a Hugging Face model")
    }

    /// Describes an adapter that was given as a model, and how to use it.
    public static func adapter(of baseName: String?) -> String {
        let base = baseName.map { " (\($0.prefix(120)))" } ?? ""
        return "an adapter (LoRA), which modifies another model\(base). Merge it into that model "
            + "with bored model import MODEL --adapter ADAPTER --name NAME"
    }

    /// The suffixes that download tools append to incomplete files.
    private static let unfinished = [
        ".crdownload", ".part", ".partial", ".download", ".incomplete", ".aria2", ".tmp",
    ]

    /// Returns a hint for the user if a missing model file appears in `names` as an incomplete
    /// download or under an altered name. Without `missing`, looks for any incomplete GGUF
    /// download.
    public static func hint(_ names: [String], missing: String? = nil) -> String? {
        for name in names.sorted() {
            if let ending = unfinished.first(where: { name.hasSuffix($0) }),
                missing.map({ name.hasPrefix($0) }) ?? name.contains(".gguf")
            {
                return "'\(name)' is an incomplete download (\(ending)). Download it again."
            }
            if let missing, name != missing, plain(name) == missing {
                return "'\(name)' may be the missing file; rename it to '\(missing)'."
            }
        }
        return nil
    }

    /// Strips what browsers and editors add to a file name, as in `config (1).json` or
    /// `config.json.txt`.
    private static func plain(_ name: String) -> String {
        var plain = name.hasSuffix(".txt") ? String(name.dropLast(4)) : name
        if let open = plain.firstIndex(of: "("), let close = plain.lastIndex(of: ")"), open < close,
            plain[plain.index(after: open)..<close].allSatisfy(\.isNumber)
        {
            plain.removeSubrange(open...close)
            plain = plain.replacing(" .", with: ".")
        }
        return plain
    }
}
