import JSON

/// What lies in people's folders where a model's files should be.
public enum OtherFiles {
    /// Formats of weights that are not read, by the names that their files have.
    private static let formats: [(start: String, end: String, format: String)] = [
        ("pytorch_model", ".bin", "PyTorch's old format"),
        ("consolidated", ".pth", "PyTorch's old format"), ("", ".pt", "PyTorch's old format"),
        ("", ".pth", "PyTorch's old format"), ("", ".ckpt", "PyTorch's old format"),
        ("", ".onnx", "ONNX"), ("tf_model", ".h5", "TensorFlow's format"),
        ("flax_model", ".msgpack", "Flax's format"),
    ]
    /// States of a training, which no model needs.
    private static let ofTraining = ["optimizer", "scheduler", "rng_state", "training_args"]

    /// Whether a file of this name holds weights in a format that is not read.
    public static func isWeights(_ name: String) -> Bool { format(of: name) != nil }

    /// The error for a file that somebody wants to be read, and that is no GGUF file; nil where its
    /// name tells nothing.
    public static func error(forNamed name: String) -> CheckpointError? {
        let format = name.hasSuffix(".bin") ? formats[0].format : format(of: name)
        return format.map { .otherFormat(file: name, format: $0) }
    }

    private static func format(of name: String) -> String? {
        guard !ofTraining.contains(where: { name.hasPrefix($0) }) else { return nil }
        return formats.first { name.hasPrefix($0.start) && name.hasSuffix($0.end) }?.format
    }

    /// The error for a directory without the file `missing`, by what it has instead.
    static func error(
        in files: HuggingFaceFiles, without missing: String
    ) -> CheckpointError {
        let adapter = "adapter_config.json"
        if let json = try? files.json(adapter) {
            let base = json["base_model_name_or_path"]?.string.map { " (\($0.prefix(120)))" } ?? ""
            return .notModel(
                file: adapter,
                but: "an adapter (LoRA), which changes another model\(base); take a merged model")
        }
        for file in files.files {
            guard let format = format(of: file.name) else { continue }
            return .otherFormat(file: file.name, format: format)
        }
        return .missingFile(name: missing, wantedBy: "a Hugging Face model")
    }

    /// What programs that download put behind the name of a file until it is whole.
    private static let unfinished = [
        ".crdownload", ".part", ".partial", ".download", ".incomplete", ".aria2", ".tmp",
    ]

    /// A sentence about a file that stands for a missing one under another name; nil where there is
    /// none. Without `missing`, about any file that is not whole.
    public static func hint(_ names: [String], missing: String? = nil) -> String? {
        for name in names.sorted() {
            if let ending = unfinished.first(where: { name.hasSuffix($0) }),
                missing.map({ name.hasPrefix($0) }) ?? name.contains(".gguf")
            {
                return "'\(name)' is a download that has not ended (\(ending)): start it again."
            }
            if let missing, name != missing, plain(name) == missing {
                return "'\(name)' may be it: rename it to '\(missing)'."
            }
        }
        return nil
    }

    /// Without what browsers and editors add: `config (1).json`, `config.json.txt`.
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
