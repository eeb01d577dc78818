import Checkpoints

extension ModelChoice {
    private static let weightsName = "adapter_model.safetensors"
    private static let configurationName = "adapter_config.json"

    /// Selects the files of a LoRA adapter from a repository, with the weights first. A selector
    /// names a directory, a file or the precision of a GGUF adapter. PEFT's files are preferred.
    init(adapter choice: RepositoryAddress.Choice, from listing: RepositoryListing)
        throws(DownloadError)
    {
        let peft = listing.files.filter { $0.name == Self.weightsName }
        let gguf = GGUFModel.all(in: listing.files)
        let all = peft + gguf.map { $0.files[0] }
        let found: [RepositoryFile]
        switch choice {
        case .any:
            let top = peft.filter { $0.path == Self.weightsName }
            found = top.isEmpty ? all : top
        case .quantisation(let word):
            let inside = peft.filter { $0.path == "\(word)/\(Self.weightsName)" }
            found = inside.isEmpty ? gguf.filter { $0.has(word) }.map { $0.files[0] } : inside
        case .file(let path):
            found = listing.files.filter { $0.path == path }
        }
        guard found.count == 1 else { throw Self.noSingleAdapter(in: listing, among: all) }
        // The tokenizer's files show whether the adapter has a chat template or tokens of its own.
        let folder = found[0].path.dropLast(found[0].name.count)
        let names = [Self.configurationName] + Checkpoint.adapterTokenizerFiles
        let others = listing.files.filter { file in names.contains { file.path == folder + $0 } }
        self.init(
            files: found + (found[0].name.hasSuffix(".safetensors") ? others : []), isFolder: false)
    }

    private static func noSingleAdapter(in listing: RepositoryListing, among all: [RepositoryFile])
        -> DownloadError
    {
        guard all.isEmpty else {
            let lines = all.prefix(20).map { "\n  --adapter \(listing.name):\($0.path)" }
            return DownloadError("Choose one of the adapters in \(listing.name):" + lines.joined())
        }
        guard listing.files.contains(where: { $0.name == "adapter_model.bin" }) else {
            return DownloadError(
                "\(listing.name) has neither \(weightsName) nor a GGUF file. If it is a whole "
                    + "model, run: bored pull \(listing.name)")
        }
        return DownloadError(
            "\(listing.name) has its adapter only in PyTorch's pickle format, which is not "
                + "supported. Load it with PEFT and call save_pretrained(), which writes "
                + "\(weightsName).")
    }
}
