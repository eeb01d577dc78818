public import JSON

/// Readers for the sentence-transformers files that describe how hidden states become an embedding.
extension HuggingFaceConfiguration {
    /// The supported sentence-transformers modules, which yield one unit-length vector.
    private static let modules = ["Transformer", "Pooling", "Normalize"]
    /// The sentence-transformers modules supported for encoders, which may also apply two dense
    /// layers to the pooled vector.
    private static let encoderModules = modules + ["Dense"]

    /// Detects whether a causal model is configured for embeddings with last-token pooling.
    mutating func readLastRow() throws(CheckpointError) {
        guard try unknownModule() == nil, try poolingModes()?.names == ["lasttoken"] else { return }
        add(3, for: "pooling_type")
    }

    /// Reads an encoder's pooling method from its sentence-transformers files into GGUF metadata.
    mutating func readPooling() throws(CheckpointError) {
        if let name = try unknownModule(known: Self.encoderModules) {
            throw .unsupported(
                file: SafetensorsDirectory.modulesFile, what: "encoder module", found: name,
                supported: Self.encoderModules)
        }
        try requirePlainDense()
        guard let (file, pooling, modes) = try poolingModes() else {
            return add(1, for: "pooling_type")
        }
        // GGUF's pooling codes. 0 stands for an unsupported mode or a concatenation of several.
        switch modes {
        // Dividing the sum by sqrt(count) gives the same result as the mean after normalization.
        case [], ["mean"], ["mean_tokens"], ["mean_sqrt_len_tokens"]: add(1, for: "pooling_type")
        case ["cls"], ["cls_token"]: add(2, for: "pooling_type")
        default:
            add(0, for: "pooling_type")
            let names = modes.joined(separator: " and ")
            metadata.add(.string("'\(names.prefix(80))'"), for: architecture + ".pooling_name")
        }
        // Excluding a default prompt from the mean is not supported.
        let prompts = try files.json(SafetensorsDirectory.promptsFile)
        if pooling["include_prompt"]?.bool == false, prompts?["default_prompt_name"]?.string != nil
        {
            throw .unsupported(
                file: file, what: "include_prompt", found: "false", supported: ["true"])
        }
    }

    /// Caps an encoder's context length at the sentence-transformers input limit and at `most`.
    mutating func addTextLimit(most: Int = .max) throws(CheckpointError) {
        guard let count = try integer("max_position_embeddings") else { return }
        add(min(count, most, try textLimit() ?? .max), for: "context_length")
    }

    /// Returns the token count that sentence-transformers truncates inputs to, falling back to the
    /// tokenizer's limit. Returns nil if there is no limit.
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

    /// Returns a model's sentence-transformers pooling configuration and the pooling modes that it
    /// enables, or nil if the file is absent.
    func poolingModes() throws(CheckpointError)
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

    /// Returns the first unsupported module in a model's sentence-transformers pipeline, if any.
    /// Skipping such a module would change the embedding.
    private func unknownModule(
        known: [String] = HuggingFaceConfiguration.modules
    ) throws(CheckpointError) -> String? {
        try files.json(SafetensorsDirectory.modulesFile)?.array?
            .map(SafetensorsDirectory.name(ofModule:)).first { !known.contains($0) }
    }

    /// Throws unless an embedding model has zero or two dense layers after pooling, without biases
    /// or activation functions.
    private func requirePlainDense() throws(CheckpointError) {
        let folders = try SafetensorsDirectory.folders(ofModules: "Dense") {
            name throws(CheckpointError) in try files.json(name)
        }
        guard folders.isEmpty || folders.count == 2 else {
            throw .unsupported(
                file: SafetensorsDirectory.modulesFile, what: "number of Dense modules",
                found: "\(folders.count)", supported: ["0", "2"])
        }
        for folder in folders {
            let file = folder + "/config.json"
            let json = try files.json(file)
            let activation = json?["activation_function"]?.string ?? "Identity"
            let found = json?["bias"]?.bool == true ? "with a bias" : activation
            guard found.hasSuffix("Identity") else {
                throw .unsupported(
                    file: file, what: "Dense module", found: found,
                    supported: ["a linear layer without bias or activation"])
            }
        }
    }
}

extension SafetensorsDirectory {
    /// The possible names of the file with sentence-transformers' input settings. The first one
    /// present is used.
    public static let sentenceFiles = [
        "bert", "roberta", "distilbert", "camembert", "xlm-roberta",
    ].map { "sentence_\($0)_config.json" }

    /// The file with the prompts that sentence-transformers prepends to inputs.
    public static let promptsFile = "config_sentence_transformers.json"

    /// The file that lists the modules of a sentence-transformers pipeline.
    static let modulesFile = "modules.json"

    /// Returns a sentence-transformers module's short name, such as `Pooling` for
    /// `sentence_transformers.models.Pooling`.
    static func name(ofModule module: JSONValue) -> String {
        let type = module["type"]?.string ?? module.kind
        return type.split(separator: ".").last.map { String($0) } ?? type
    }

    /// Returns the paths of an embedding model's pooling and dense layer files, which are in
    /// subdirectories, so that the caller can load them too. `json` reads one of the model's files.
    public static func moduleFiles(
        _ json: (String) throws(CheckpointError) -> JSONValue?
    ) throws(CheckpointError) -> [String] {
        let dense = try folders(ofModules: "Dense", json)
        return [try poolingFile(json)]
            + dense.flatMap { [$0 + "/config.json", $0 + "/" + denseWeights] }
    }

    static let denseWeights = "model.safetensors"

    /// Returns the path of the sentence-transformers pooling configuration in a model directory.
    static func poolingFile(
        _ json: (String) throws(CheckpointError) -> JSONValue?
    ) throws(CheckpointError) -> String {
        let folder = try folders(ofModules: "Pooling", json).first ?? "1_Pooling"
        return folder + "/config.json"
    }

    /// Returns the subdirectories of a model's sentence-transformers modules of one kind, such as
    /// `Dense`.
    static func folders(
        ofModules kind: String, _ json: (String) throws(CheckpointError) -> JSONValue?
    ) throws(CheckpointError) -> [String] {
        var folders: [String] = []
        for module in try json(modulesFile)?.array ?? [] where name(ofModule: module) == kind {
            guard let path = module["path"]?.string, !path.isEmpty else { continue }
            guard !path.hasPrefix("/"), !path.split(separator: "/").contains("..") else {
                throw .metadata(
                    file: modulesFile, key: "path", expected: "a subdirectory of the model",
                    found: "'\(path)'")
            }
            folders.append(path)
        }
        return folders
    }
}
