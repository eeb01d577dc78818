public import JSON

/// What sentence-transformers make of a model's rows, as files of theirs beside it say.
extension HuggingFaceConfiguration {
    /// Parts of a sentence-transformers model that are computed here: one vector of unit length.
    private static let modules = ["Transformer", "Pooling", "Normalize"]
    /// An encoder may send its vector through two matrices besides.
    private static let encoderModules = modules + ["Dense"]

    /// Of a model that writes text: whether its last row is a vector of the text, too.
    mutating func readLastRow() throws(CheckpointError) {
        guard try unknownModule() == nil, try poolingModes()?.names == ["lasttoken"] else { return }
        add(3, for: "pooling_type")
    }

    /// How an encoder's rows become one vector.
    mutating func readPooling() throws(CheckpointError) {
        if let name = try unknownModule(known: Self.encoderModules) {
            throw .unsupported(
                file: SafetensorsDirectory.modulesFile, what: "part of an encoder", found: name,
                supported: Self.encoderModules)
        }
        try requirePlainDense()
        guard let (file, pooling, modes) = try poolingModes() else {
            return add(1, for: "pooling_type")
        }
        // GGUF's numbers; 0 where it is another, or several side by side.
        switch modes {
        // A sum by the root of the count is longer than the mean, and no different at length 1.
        case [], ["mean"], ["mean_tokens"], ["mean_sqrt_len_tokens"]: add(1, for: "pooling_type")
        case ["cls"], ["cls_token"]: add(2, for: "pooling_type")
        default:
            add(0, for: "pooling_type")
            let names = modes.joined(separator: " and ")
            metadata.add(.string("'\(names.prefix(80))'"), for: architecture + ".pooling_name")
        }
        // The prompt before every text would have to be left out of the mean.
        let prompts = try files.json(SafetensorsDirectory.promptsFile)
        if pooling["include_prompt"]?.bool == false, prompts?["default_prompt_name"]?.string != nil
        {
            throw .unsupported(
                file: file, what: "include_prompt", found: "false", supported: ["true"])
        }
    }

    /// An encoder's context is no longer than the texts that sentence-transformers give it, and
    /// than `most`.
    mutating func addTextLimit(most: Int = .max) throws(CheckpointError) {
        guard let count = try integer("max_position_embeddings") else { return }
        add(min(count, most, try textLimit() ?? .max), for: "context_length")
    }

    /// The count of tokens that sentence-transformers truncate texts to; nil without a limit. If
    /// they set none, the tokenizer's own limit counts.
    func textLimit() throws(CheckpointError) -> Int? {
        let key = "max_seq_length"
        for file in SafetensorsDirectory.sentenceFiles {
            guard let json = try files.json(file) else { continue }
            guard let limit = json[key], limit != .null else { break }
            guard let count = limit.integer, count > 0 else {
                throw .metadata(
                    file: file, key: key, expected: "a positive integer", found: limit.kind)
            }
            return count
        }
        // A huge number stands for no limit.
        let own = try files.json("tokenizer_config.json")?["model_max_length"]?.integer
        return own.flatMap { $0 > 0 ? $0 : nil }
    }

    /// The file that says how rows become one vector, and the ways that it names; nil where there
    /// is none.
    private func poolingModes() throws(CheckpointError)
        -> (file: String, json: JSONValue, names: [String])?
    {
        let file = try SafetensorsDirectory.poolingFile { name throws(CheckpointError) in
            try files.json(name)
        }
        guard let pooling = try files.json(file) else { return nil }
        var names: [String] = []
        if let name = pooling["pooling_mode"]?.string { names = [name] }
        for (key, value) in zip(pooling.object?.keys ?? [], pooling.object?.values ?? [])
        where key.hasPrefix("pooling_mode_") && value == .bool(true) {
            names.append(String(key.dropFirst("pooling_mode_".utf8.count)))
        }
        return (file, pooling, names)
    }

    /// A part that would be left out, and the vector be another.
    private func unknownModule(
        known: [String] = HuggingFaceConfiguration.modules
    ) throws(CheckpointError) -> String? {
        try files.json(SafetensorsDirectory.modulesFile)?.array?
            .map(SafetensorsDirectory.name(ofModule:)).first { !known.contains($0) }
    }

    /// Throws where the matrices behind the pooling are not two, without biases or activations.
    private func requirePlainDense() throws(CheckpointError) {
        let folders = try SafetensorsDirectory.folders(ofModules: "Dense") {
            name throws(CheckpointError) in try files.json(name)
        }
        guard folders.isEmpty || folders.count == 2 else {
            throw .unsupported(
                file: SafetensorsDirectory.modulesFile, what: "number of Dense parts",
                found: "\(folders.count)", supported: ["0", "2"])
        }
        for folder in folders {
            let file = folder + "/config.json"
            let json = try files.json(file)
            let activation = json?["activation_function"]?.string ?? "Identity"
            let found = json?["bias"]?.bool == true ? "with a bias" : activation
            guard found.hasSuffix("Identity") else {
                throw .unsupported(
                    file: file, what: "Dense part", found: found,
                    supported: ["a matrix alone, without bias and activation"])
            }
        }
    }
}

extension SafetensorsDirectory {
    /// What sentence-transformers do with a text; the first that is there counts.
    public static let sentenceFiles = [
        "bert", "roberta", "distilbert", "camembert", "xlm-roberta",
    ].map { "sentence_\($0)_config.json" }

    /// Texts that sentence-transformers put before others.
    public static let promptsFile = "config_sentence_transformers.json"

    /// What sentence-transformers make of an encoder, step by step.
    static let modulesFile = "modules.json"

    /// `Pooling` of `sentence_transformers.models.Pooling`.
    static func name(ofModule module: JSONValue) -> String {
        let type = module["type"]?.string ?? module.kind
        return type.split(separator: ".").last.map { String($0) } ?? type
    }

    /// Files in folders of their own that say, or are, what becomes of an encoder's rows: a shell
    /// adds them to those of the directory. `json` reads a file of it.
    public static func moduleFiles(
        _ json: (String) throws(CheckpointError) -> JSONValue?
    ) throws(CheckpointError) -> [String] {
        let dense = try folders(ofModules: "Dense", json)
        return [try poolingFile(json)]
            + dense.flatMap { [$0 + "/config.json", $0 + "/" + denseWeights] }
    }

    static let denseWeights = "model.safetensors"

    /// The file that says how rows become one vector.
    static func poolingFile(
        _ json: (String) throws(CheckpointError) -> JSONValue?
    ) throws(CheckpointError) -> String {
        let folder = try folders(ofModules: "Pooling", json).first ?? "1_Pooling"
        return folder + "/config.json"
    }

    /// Where parts of this kind have their files.
    static func folders(
        ofModules kind: String, _ json: (String) throws(CheckpointError) -> JSONValue?
    ) throws(CheckpointError) -> [String] {
        var folders: [String] = []
        for module in try json(modulesFile)?.array ?? [] where name(ofModule: module) == kind {
            guard let path = module["path"]?.string, !path.isEmpty else { continue }
            guard !path.hasPrefix("/"), !path.split(separator: "/").contains("..") else {
                throw .metadata(
                    file: modulesFile, key: "path", expected: "a folder of the model's",
                    found: "'\(path)'")
            }
            folders.append(path)
        }
        return folders
    }
}
