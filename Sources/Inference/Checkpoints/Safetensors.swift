import JSON
import Primitives

/// The reader for a Hugging Face model directory: `config.json`, one or more safetensors files, and
/// the tokenizer's files.
public enum SafetensorsDirectory {
    /// Whether a file in a Hugging Face model directory may be needed, judging by its name, so that
    /// the caller can avoid memory-mapping the others.
    public static func isWanted(_ name: String) -> Bool {
        !name.hasPrefix(companionStart)
            && ([".safetensors", ".json", ".model", ".jinja"].contains { name.hasSuffix($0) }
                || ["vocab.txt", "merges.txt"].contains(name) || isTiktoken(name))
    }

    /// The name prefix of AppleDouble files, in which macOS stores file metadata on foreign file
    /// systems.
    public static let companionStart = "._"

    /// Whether a file name is that of a tokenizer's vocabulary. A directory with such a file can be
    /// opened as a tokenizer even if it has no weights.
    public static func isVocabulary(_ name: String) -> Bool {
        [
            "tokenizer.json", "tokenizer.model", "tekken.json", "vocab.json", "vocab.txt",
        ].contains(name) || isTiktoken(name)
    }

    /// Whether a file name is one that only vocabularies in tiktoken's format have.
    public static func isTiktoken(_ name: String) -> Bool {
        name == "tiktoken.model" || name.hasSuffix(".tiktoken")
    }

    /// The path of the chat template for tool calls, which is in a subdirectory.
    public static let toolTemplateFile = "additional_chat_templates/tool_use.jinja"

    /// Reads a model from the files of a Hugging Face directory, given in any order. `name` becomes
    /// the model's name.
    ///
    /// Tensors get GGUF names and metadata gets GGUF keys. Llama's query and key rows are permuted
    /// for interleaved RoPE, as in its GGUF files.
    public static func open(_ files: [NamedRegion], name: String) throws(CheckpointError)
        -> Checkpoint
    {
        let directory = HuggingFaceFiles(files: files)
        let configuration = try HuggingFaceConfiguration(directory, name: name)
        var folder = FolderTensors(
            entries: try readTensors(of: directory), files: files, configuration: configuration)
        try configuration.family.joinScales(&folder)
        if configuration.family.quantizations.contains("fp8") {
            try folder.joinFourBitScales()
            try folder.joinScales(block: configuration.scaledBlock)
        }
        if configuration.isKnown {
            try requireNoQuantization(folder.entries, files)
            try folder.requireScales { nameCanonically(&$0, configuration) }
        }
        let visionTensors = folder.entries.compactMap(TensorNames.visionTensor)
        nameCanonically(&folder.entries, configuration)
        try requireAllParts(of: folder.entries, configuration, files)
        if configuration.isEncoder { folder.entries += try readDense(of: directory) }
        try configuration.family.arrange(&folder)
        try folder.requireWholeFourBitGroups()
        var (files, tensors) = (files, folder.entries)
        let ends = tensors.filter { ["token_embd.weight", "output.weight"].contains($0.name) }
        let isTied = tieEmbeddings(&tensors, isTied: configuration.isTied, files)
        for (name, numbers) in configuration.tables {
            let bytes = numbers.flatMap(\.littleEndianBytes)
            tensors.append(
                TensorEntry(
                    name: name, shape: [numbers.count], type: .f32, fileIndex: files.count,
                    byteRange: 0..<bytes.count))
            files.append(NamedRegion(name: "config.json", region: Region(bytes)))
        }
        var metadata = configuration.metadata
        if let isTied {
            metadata.add(.bool(isTied), for: configuration.architecture + ".tied_embeddings")
        }
        var checkpoint = try Checkpoint(
            format: .safetensors, architecture: configuration.architecture, metadata: metadata,
            tensors: tensors, files: files,
            comparedTensors: configuration.isTied == true && ends.count > 1 ? ends : [])
        checkpoint.visionTensors = visionTensors
        checkpoint.unsupportedFields = configuration.unsupportedSettings
        if configuration.isKnown { checkpoint.unknownFields = configuration.unknownFields }
        return checkpoint
    }

    /// Reads a tokenizer's files without a model, as a checkpoint with no tensors.
    public static func openVocabulary(_ files: [NamedRegion], name: String) throws(CheckpointError)
        -> Checkpoint
    {
        let configuration = try HuggingFaceConfiguration(
            vocabularyOf: HuggingFaceFiles(files: files), name: name)
        return try Checkpoint(
            format: .safetensors, architecture: configuration.architecture,
            metadata: configuration.metadata, tensors: [], files: files)
    }

    /// Lists the tensors in the safetensors files that make up a model. It ignores a second copy of
    /// the weights under another name, and a stale index of shards that were since merged or split
    /// again.
    private static func readTensors(
        of directory: HuggingFaceFiles
    ) throws(CheckpointError) -> [TensorEntry] {
        let files = directory.files
        let parts = files.indices.filter {
            files[$0].name.hasSuffix(".safetensors") && !files[$0].name.contains("/")
                && !files[$0].name.hasPrefix("adapter_")
        }
        guard !parts.isEmpty else {
            throw OtherFiles.error(in: directory, without: "model.safetensors")
        }
        var chosen = parts.filter { files[$0].name == "model.safetensors" }
        if chosen.isEmpty, let names = try indexedNames(directory) {
            let missing = names.first { name in !files.contains { $0.name == name } }
            if let missing {
                chosen = completeParts(files)
                guard !chosen.isEmpty else {
                    throw .missingFile(name: missing, wantedBy: indexName)
                }
            } else {
                chosen = names.compactMap { name in files.firstIndex { $0.name == name } }
            }
        }
        var tensors: [TensorEntry] = []
        for part in chosen.isEmpty ? parts : chosen {
            tensors += try SafetensorsReader(file: files[part], fileIndex: part).tensors()
        }
        return tensors
    }

    /// Throws if one of a model's safetensors shards is missing, and layers or the embedding are
    /// missing with it. A file with a complete model may still be named like a shard.
    private static func requireAllParts(
        of tensors: [TensorEntry], _ configuration: HuggingFaceConfiguration, _ files: [NamedRegion]
    ) throws(CheckpointError) {
        let names = files.map(\.name).filter { $0.hasSuffix(".safetensors") }
        guard let part = names.lazy.compactMap({ PartName($0) }).first,
            let missing = (1...part.count).lazy.map({ part.name(ofPart: $0) })
                .first(where: { !names.contains($0) })
        else { return }
        let layers = Set(
            tensors.compactMap { tensor in
                tensor.name.hasPrefix("blk.") ? tensor.name.split(separator: ".")[1] : nil
            })
        let isWhole =
            layers.count >= configuration.json["num_hidden_layers"]?.integer ?? 0
            && tensors.contains { ["token_embd.weight", "output.weight"].contains($0.name) }
        guard !isWhole else { return }
        throw .missingFile(name: missing, wantedBy: part.name(ofPart: part.number))
    }

    /// Reads the dense layers after an encoder's pooling and gives them GGUF names.
    private static func readDense(
        of directory: HuggingFaceFiles
    ) throws(CheckpointError) -> [TensorEntry] {
        let folders = try folders(ofModules: "Dense") { name throws(CheckpointError) in
            try directory.json(name)
        }
        var tensors: [TensorEntry] = []
        for (index, folder) in folders.enumerated() {
            let name = folder + "/" + denseWeights
            guard let part = directory.files.firstIndex(where: { $0.name == name }) else {
                throw .missingFile(name: name, wantedBy: modulesFile)
            }
            let own = try SafetensorsReader(file: directory.files[part], fileIndex: part).tensors()
            for var tensor in own where tensor.name.hasSuffix("weight") {
                tensor.name = "dense_\(index + 2).weight"
                tensors.append(tensor)
            }
        }
        return tensors
    }

    private static let indexName = "model.safetensors.index.json"

    /// Returns the shard files that `model.safetensors.index.json` lists, or nil if it is absent.
    private static func indexedNames(
        _ directory: HuggingFaceFiles
    ) throws(CheckpointError) -> [String]? {
        guard let index = try directory.json(indexName) else { return nil }
        guard let map = index["weight_map"]?.object else {
            throw .metadata(
                file: indexName, key: "weight_map", expected: "an object",
                found: index["weight_map"]?.kind ?? "no such key")
        }
        var names = OrderedTable<String, Bool>()
        for (tensor, part) in zip(map.keys, map.values) {
            guard let part = part.string else {
                throw .metadata(
                    file: indexName, key: tensor, expected: "a file name", found: part.kind)
            }
            names[part] = true
        }
        return Array(names.keys)
    }

    /// Returns the indices of the only complete set of shard files in a model directory, or an
    /// empty array if there is no such set or more than one.
    private static func completeParts(_ files: [NamedRegion]) -> [Int] {
        let first = files.compactMap { PartName($0.name) }.filter { $0.number == 1 }
        let complete = first.map { part in
            (1...part.count).compactMap { number in
                files.firstIndex { $0.name == part.name(ofPart: number) }
            }
        }
        let whole = zip(first, complete).filter { $0.count == $1.count }
        return whole.count == 1 ? whole[0].1 : []
    }

    /// Throws if tensor names reveal an unsupported quantization method, whose packed values would
    /// otherwise be misread as weights.
    private static func requireNoQuantization(
        _ tensors: [TensorEntry], _ files: [NamedRegion]
    ) throws(CheckpointError) {
        let tools = [
            ".scales": "MLX, GPTQ or AWQ", ".qweight": "GPTQ or AWQ", ".SCB": "bitsandbytes",
            ".absmax": "bitsandbytes", ".weight_scale": "separate scale tensors",
            ".weight_scale_inv": "separate scale tensors",
        ]
        for tensor in tensors {
            guard let dot = tensor.name.lastIndex(of: "."),
                let tool = tools[String(tensor.name[dot...])]
            else { continue }
            throw .quantized(file: files[tensor.fileIndex].name, found: tool)
        }
    }

    /// Renames tensors to their GGUF names and drops those that the forward pass does not use.
    private static func nameCanonically(
        _ tensors: inout [TensorEntry], _ configuration: HuggingFaceConfiguration
    ) {
        let layerCount = configuration.json["num_hidden_layers"]?.integer ?? 0
        let classifierNames = configuration.classifierNames(among: tensors)
        tensors = tensors.compactMap { tensor in
            let name =
                classifierNames[tensor.name]
                ?? TensorNames.canonical(
                    tensor.name, family: configuration.family, layerCount: layerCount)
            guard let name else { return nil }
            var tensor = tensor
            tensor.name = name
            return tensor
        }
    }

    /// Resolves tied embeddings, which a file may store under the embedding's name, the output
    /// head's or both. If both are present and differ, transformers does not tie them. Returns
    /// whether they are tied.
    private static func tieEmbeddings(
        _ tensors: inout [TensorEntry], isTied: Bool?, _ files: [NamedRegion]
    ) -> Bool? {
        guard isTied == true,
            let head = tensors.firstIndex(where: { $0.name == "output.weight" })
        else { return isTied }
        guard let embedding = tensors.firstIndex(where: { $0.name == "token_embd.weight" }) else {
            tensors[head].name = "token_embd.weight"
            return true
        }
        guard haveEqualNumbers(tensors[embedding], tensors[head], files) else { return false }
        tensors.remove(at: head)
        return true
    }

    /// Whether two checkpoint tensors are identical. They are compared one mebibyte at a time,
    /// since each may be a gigabyte in size.
    private static func haveEqualNumbers(
        _ first: TensorEntry, _ second: TensorEntry, _ files: [NamedRegion]
    ) -> Bool {
        guard first.type == second.type, first.shape == second.shape else { return false }
        func bytes(_ tensor: TensorEntry, from start: Int, _ count: Int) -> [UInt8] {
            let start = tensor.byteRange.lowerBound + start
            return files[tensor.fileIndex].region.bytes(in: start..<start + count)
        }
        let size = first.byteRange.count
        return stride(from: 0, to: size, by: 1 << 20).allSatisfy { start in
            let count = min(1 << 20, size - start)
            return bytes(first, from: start, count) == bytes(second, from: start, count)
        }
    }
}

/// A parser for one safetensors file: an 8-byte header length, a JSON header, and the tensor data
/// (huggingface/safetensors, "Format").
struct SafetensorsReader {
    let file: NamedRegion
    let fileIndex: Int

    func tensors() throws(CheckpointError) -> [TensorEntry] {
        try file.requireContent()
        let total = file.region.byteCount
        guard total >= 8 else {
            throw .malformed(
                file: file.name, offset: 0, expected: "an 8-byte header length",
                found: "a file of \(total) bytes")
        }
        let length = file.region.integer(UInt64.self, at: 0)
        let most = min(total - 8, Limits.safetensorsHeaderByteCount)
        guard length <= UInt64(most) else {
            throw .malformed(
                file: file.name, offset: 0, expected: "a header of at most \(most) bytes",
                found: "\(length)")
        }
        let dataOffset = 8 + Int(length)
        let text = file.region.bytes(in: 8..<dataOffset)
        let header = try file.json(text, at: 8, refusesRepeatedNames: true)
        guard let header = header.object else {
            throw .malformed(
                file: file.name, offset: 8, expected: "a JSON object", found: header.kind)
        }
        var tensors: [TensorEntry] = []
        for (name, value) in zip(header.keys, header.values) where name != "__metadata__" {
            tensors.append(try tensor(name, value, dataOffset: dataOffset))
        }
        try TensorEntry.requireNoOverlap(tensors, file: file.name)
        return tensors
    }

    private func tensor(_ name: String, _ value: JSONValue, dataOffset: Int)
        throws(CheckpointError) -> TensorEntry
    {
        func wrong(_ expected: String, _ found: String) -> CheckpointError {
            .tensor(file: file.name, name: name, expected: expected, found: found)
        }
        guard name.utf8.count <= Limits.checkpointNameByteCount else {
            throw wrong("a name of at most \(Limits.checkpointNameByteCount) bytes", "a longer one")
        }
        guard let typeName = value["dtype"]?.string else {
            throw wrong("a 'dtype' string", value["dtype"]?.kind ?? "none")
        }
        let known = ElementType(rawValue: typeName)
        let type = known.flatMap { $0.block.elementCount == 1 ? $0 : nil } ?? .unknown
        guard let sizes = value["shape"]?.array, sizes.count <= 8 else {
            throw wrong("a 'shape' of at most 8 dimensions", value["shape"]?.kind ?? "none")
        }
        var shape: [Int] = []
        for size in sizes {
            guard let size = size.integer, size >= 0 else {
                throw wrong("non-negative dimensions", size.kind)
            }
            shape.append(size)
        }
        // Treat a scalar as a one-element vector.
        if shape.isEmpty { shape = [1] }
        guard let byteCount = type.byteCount(ofShape: shape) else {
            throw wrong("a size below 2^63 bytes", "shape \(shape)")
        }
        let offsets = value["data_offsets"]?.array?.compactMap(\.integer) ?? []
        let dataByteCount = file.region.byteCount - dataOffset
        guard offsets.count == 2, offsets[0] >= 0, offsets[0] <= offsets[1] else {
            throw wrong("two ascending 'data_offsets'", "\(offsets)")
        }
        guard offsets[1] <= dataByteCount else {
            throw .cutShort(file: file.name, missingByteCount: offsets[1] - dataByteCount)
        }
        guard offsets[1] - offsets[0] == byteCount || type == .unknown else {
            throw wrong(
                "\(byteCount) bytes for shape \(shape) of \(typeName)",
                "\(offsets[1] - offsets[0])")
        }
        return TensorEntry(
            name: name, shape: shape, type: type,
            unknownType: type == .unknown ? String(typeName.prefix(80)) : nil,
            fileIndex: fileIndex, byteRange: dataOffset + offsets[0]..<dataOffset + offsets[1])
    }
}
