public import Adapters
import Checkpoints
public import Platform

/// Finds and opens an adapter's files, given a path.
public enum AdapterFiles {
    /// Opens a PEFT directory, one of its two files, a GGUF adapter, or a directory with one.
    public static func open(_ path: String) throws(DataError) -> AdapterFile {
        do {
            let weights = try weightsPath(for: path)
            guard weights.lowercased().hasSuffix(".safetensors") else {
                return try AdapterFile(gguf: try region(weights))
            }
            let configuration = Files.parent(of: weights) + "/" + AdapterExport.configurationName
            guard ModelFiles.isThere(configuration) else {
                throw DataError(
                    "\(configuration) is missing, and has the adapter's scale. Put it beside the "
                        + "weights. If this is a whole model, import it without --adapter.")
            }
            var adapter = try AdapterFile(
                configuration: try region(configuration), safetensors: try region(weights))
            let others = Checkpoint.adapterTokenizerFiles.map {
                Files.parent(of: weights) + "/" + $0
            }
            .filter(ModelFiles.isThere)
            if !others.isEmpty { adapter.tokenizer = try AdapterTokenizer(others.map(region)) }
            return adapter
        } catch let error as SystemError {
            throw DataError("Cannot read \(path): \(error.reason).")
        } catch {
            throw DataError("Cannot use \(path) as an adapter. \(error)")
        }
    }

    private static func region(_ path: String) throws(SystemError) -> NamedRegion {
        NamedRegion(name: Files.name(of: path), region: try MappedFile.open(path))
    }

    private static func weightsPath(for path: String) throws(DataError) -> String {
        let isDirectory = Files.isDirectory(path)
        guard isDirectory || Files.name(of: path) == AdapterExport.configurationName else {
            guard ![".bin", ".pt", ".pth"].contains(where: path.hasSuffix) else {
                throw pickled(Files.name(of: path))
            }
            return path
        }
        var folder = isDirectory ? path : Files.parent(of: path)
        if folder.hasSuffix("/") { folder.removeLast() }
        let names = ModelFiles.modelFiles(in: folder).sorted()
        let candidates =
            names.contains(AdapterExport.safetensorsName)
            ? [AdapterExport.safetensorsName]
            : names.filter { name in
                [".gguf", ".safetensors"].contains(where: name.lowercased().hasSuffix)
            }
        if candidates.count == 1 { return folder + "/" + candidates[0] }
        if names.contains("adapter_model.bin") { throw pickled("adapter_model.bin") }
        // Trainers save each checkpoint in a subdirectory.
        let inner = names.filter {
            ModelFiles.isThere("\(folder)/\($0)/\(AdapterExport.configurationName)")
        }
        if let example = candidates.first ?? inner.last {
            throw DataError("Name one of the adapters in it, such as \(folder)/\(example).")
        }
        throw DataError(
            "It has neither \(AdapterExport.safetensorsName) nor a GGUF file. "
                + (OtherFiles.hint(names, missing: AdapterExport.safetensorsName)
                    ?? "Name the directory that the training wrote."))
    }

    private static func pickled(_ name: String) -> DataError {
        DataError(
            "\(name) is in PyTorch's pickle format, which is not supported. Load the adapter with "
                + "PEFT and call save_pretrained(), which writes \(AdapterExport.safetensorsName).")
    }
}
