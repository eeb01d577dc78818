public import Checkpoints
import Primitives

extension AdapterFile {
    /// Reads a LoRA adapter from PEFT's `adapter_config.json` and `adapter_model.safetensors`.
    public init(configuration: NamedRegion, safetensors: NamedRegion) throws(AdapterError) {
        let configuration = try PEFTConfiguration(configuration)
        let weights = try AdapterError.reading { () throws(CheckpointError) in
            try Checkpoint(safetensors: safetensors) { PEFTKey($0).part == .embeddingA }
        }
        try Self.requireUsable(weights)
        var modules = OrderedTable<String, PEFTModule>()
        var adapterName: String?
        for tensor in weights.tensors {
            let key = PEFTKey(tensor.name)
            guard key.part != .original else { continue }
            adapterName = adapterName ?? key.adapterName
            var module = modules[key.module] ?? PEFTModule(name: key.module)
            guard key.adapterName == nil || key.adapterName == adapterName,
                module.add(tensor, as: key)
            else {
                throw AdapterError(
                    "\(safetensors.name) holds several adapters, one of them in '\(tensor.name)'. "
                        + "Save the one to merge with PEFT's save_pretrained().")
            }
            modules[key.module] = module
        }
        var changes: [TensorChange] = []
        for module in modules.values { changes += try module.changes(configuration) }
        try self.init(weights: weights, changes: changes, baseName: configuration.baseName)
    }
}

/// The parts of a tensor's name in a PEFT adapter, such as
/// `base_model.model.model.layers.0.mlp.up_proj.lora_A.default.weight`.
private struct PEFTKey {
    enum Part: String {
        case a = "lora_A"
        case b = "lora_B"
        case embeddingA = "lora_embedding_A"
        case embeddingB = "lora_embedding_B"
        case magnitudes = "lora_magnitude_vector"
        /// A parameter of the model itself.
        case base = "base_layer"
        /// A fully trained copy of a module, and the frozen module that it hides.
        case copy = "modules_to_save"
        case original = "original_module"
    }

    /// The components that compilation, activation checkpointing and FSDP insert into names.
    private static let wrappers: Set<Substring> = [
        "_orig_mod", "_checkpoint_wrapped_module", "_fsdp_wrapped_module",
    ]

    let module: String
    let part: Part
    let parameter: String
    /// The name of the adapter, which only a raw state dictionary includes.
    let adapterName: String?

    init(_ name: String) {
        var words = name.split(separator: ".").filter { !Self.wrappers.contains($0) }[...]
        if words.first == "module" { words.removeFirst() }
        while words.starts(with: ["base_model", "model"]) { words.removeFirst(2) }
        let index = words.firstIndex { Part(rawValue: String($0)) != nil }
        let end = index ?? max(words.startIndex, words.endIndex - 1)
        module = words[..<end].joined(separator: ".")
        part = index.flatMap { Part(rawValue: String(words[$0])) } ?? .base
        var rest = words[end...].dropFirst(index == nil ? 0 : 1)
        let isNamed = index == nil || rest.last == "weight" || rest.last == "bias"
        parameter = String((isNamed ? rest.popLast() : nil) ?? "weight")
        adapterName = rest.isEmpty ? nil : rest.joined(separator: ".")
    }
}

/// The tensors that a PEFT adapter has for one module of the model.
private struct PEFTModule {
    let name: String
    private var tensors: [(key: PEFTKey, entry: TensorEntry)] = []

    init(name: String) { self.name = name }

    /// Adds a tensor. Returns false if the module already has one with the same purpose.
    mutating func add(_ entry: TensorEntry, as key: PEFTKey) -> Bool {
        guard tensor(key.part, key.parameter) == nil else { return false }
        tensors.append((key, entry))
        return true
    }

    private func tensor(_ part: PEFTKey.Part, _ parameter: String = "weight") -> TensorEntry? {
        tensors.first { $0.key.part == part && $0.key.parameter == parameter }?.entry
    }

    /// The changes to the module's parameters.
    func changes(_ configuration: PEFTConfiguration) throws(AdapterError) -> [TensorChange] {
        var changes = OrderedTable<String, TensorChange>()
        func edit(_ parameter: String, _ body: (inout TensorChange) -> Void) {
            var change = changes[parameter] ?? TensorChange(name: "\(name).\(parameter)")
            body(&change)
            changes[parameter] = change
        }
        for (key, entry) in tensors {
            switch key.part {
            case .base, .copy:
                let isCopy = key.part == .copy || configuration.copies(name)
                edit(key.parameter) {
                    $0.replacement = entry.name
                    $0.replacesTied = !isCopy || configuration.keepsTies
                }
            case .b where key.parameter == "bias":
                let scale = try update(configuration).scale
                edit("bias") { $0.addend = (entry.name, scale) }
            default:
                guard key.parameter == "weight" else {
                    throw .unsupported("The adapter has the tensor '\(entry.name)'")
                }
                let update = try update(configuration)
                edit("weight") { $0.update = update }
            }
        }
        return Array(changes.values)
    }

    private func update(_ configuration: PEFTConfiguration) throws(AdapterError) -> LowRankUpdate {
        let isOfEmbedding = (tensor(.embeddingA) ?? tensor(.embeddingB)) != nil
        var update = try LowRankUpdate(
            of: name, rows: tensor(isOfEmbedding ? .embeddingA : .b),
            columns: tensor(isOfEmbedding ? .embeddingB : .a), isOfEmbedding: isOfEmbedding)
        let magnitudes = tensor(.magnitudes)
        guard configuration.rank ?? update.rank == update.rank,
            configuration.usesDoRA == (magnitudes != nil)
        else {
            throw AdapterError(
                "'r' or 'use_dora' in adapter_config.json doesn't match the tensors of '\(name)'. "
                    + "Use the configuration that was saved with these weights.")
        }
        if let magnitudes {
            guard !isOfEmbedding else { throw .unsupported("The adapter uses DoRA on '\(name)'") }
            guard magnitudes.rowCount * magnitudes.columnCount == update.rowCount else {
                throw .damaged("'\(magnitudes.name)' doesn't have one value for each row")
            }
        }
        update.magnitudes = magnitudes?.name
        update.scale = update.scale(
            alpha: try configuration.alpha(of: name),
            isRankStabilized: configuration.isRankStabilized)
        return update
    }
}
