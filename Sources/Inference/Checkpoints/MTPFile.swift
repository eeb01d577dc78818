/// A GGUF file that holds only a model's MTP layer, such as `mtp-Qwen3.8-27B-Q8_0.gguf`.
public enum MTPFile {
    public static func isOne(_ name: String) -> Bool {
        name.lowercased().hasPrefix("mtp-") && name.lowercased().hasSuffix(".gguf")
    }

    /// Chooses the MTP file that is named after a model's file: in the same quantization, or else
    /// in Q8_0, or else the first by name. Only its header can tell whether it fits.
    public static func name(for model: String, among names: [String]) -> String? {
        let model = model.lowercased()
        let ranked = names.filter(isOne).compactMap { name -> (rank: Int, name: String)? in
            var words = name.lowercased().dropLast(".gguf".count).split(separator: "-").dropFirst()
            let kind = words.count > 1 ? words.removeLast() : ""
            guard !words.isEmpty, model.hasPrefix(words.joined(separator: "-")) else { return nil }
            return (model.contains("-" + kind) ? 0 : kind == "q8_0" ? 1 : 2, name)
        }
        return isOne(model) ? nil : ranked.min { $0 < $1 }?.name
    }
}

extension Checkpoint {
    /// Returns a GGUF model with the MTP layer from a file of its own. Returns nil if the model
    /// already has one, or if the file has none for a model of this architecture and size.
    public func addingMTPLayer(from file: NamedRegion) -> Checkpoint? {
        let key = architecture + ".embedding_length"
        guard let other = try? GGUF.open(file), other.architecture == architecture,
            other.metadata[key] == metadata[key],
            let last = tensors.compactMap(\.nameInLayer?.layer).max(),
            !tensors.contains(where: \.isOnlyInMTPLayers)
        else { return nil }
        var added = other.tensors.filter { $0.nameInLayer.map { $0.layer - 1 } == last }
        guard added.contains(where: \.isOnlyInMTPLayers) else { return nil }
        for index in added.indices {
            added[index].fileIndex = files.count
            added[index].matrixScales?.fileIndex = files.count
        }
        return try? Checkpoint(
            format: format, architecture: architecture, metadata: metadata,
            tensors: tensors + added, files: files + [file])
    }
}

extension TensorEntry {
    package var isOnlyInMTPLayers: Bool { nameInLayer?.name.hasPrefix("nextn.") == true }
}
