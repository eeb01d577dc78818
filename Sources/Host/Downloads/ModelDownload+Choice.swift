import Checkpoints
import Checkpoints
import Primitives

/// Chooses among a repository's GGUF files by their headers, where their names may mislead.
extension ModelDownload {
    /// The files of the model that an address means. A file that is much smaller than the others
    /// counts as a model only if its header shows one.
    func choice(_ asked: RepositoryAddress.Choice, from listing: RepositoryListing)
        throws(DownloadError) -> ModelChoice
    {
        var listing = listing
        for _ in 0..<Limits.doubtedFileCount {
            let chosen = try? ModelChoice(asked, from: listing)
            let models = GGUFModel.all(in: listing.files)
            let largest = models.map(\.byteCount).max() ?? 0
            let candidates = models.filter { model in
                switch asked {
                case .file: false
                case .any: chosen.map { $0.files == model.files } ?? true
                case .quantisation(let word): model.has(word)
                }
            }
            guard let smallest = candidates.min(by: { $0.byteCount < $1.byteCount }),
                smallest.byteCount < largest / 4, isAccessory(smallest, in: listing)
            else { break }
            listing.files.removeAll(where: smallest.files.contains)
        }
        var chosen = try ModelChoice(asked, from: listing)
        if !chosen.isFolder {
            chosen.files += mtpFile(for: chosen.files, in: listing).map { [$0] } ?? []
        }
        return chosen
    }

    /// The file with the MTP layer that a GGUF model lacks, if the repository has one.
    private func mtpFile(for files: [RepositoryFile], in listing: RepositoryListing)
        -> RepositoryFile?
    {
        guard let name = MTPFile.name(for: files[0].name, among: listing.files.map(\.name)),
            let file = listing.files.first(where: { $0.name == name })
        else { return nil }
        let all = files + [file]
        if fittingMTPFiles[all] == nil {
            fittingMTPFiles[all] = outline(of: all, in: listing)?.files.last?.name == name
        }
        return fittingMTPFiles[all] == true ? file : nil
    }

    /// Whether the address of a stored model still leads to the same files as `remote`, which must
    /// be the model that was found last.
    public func selects(_ source: String, filesOf remote: RemoteModel) -> Bool {
        guard let listing = lastListing?.listing,
            case .repository(let other) = try? ModelAddress(source, endpoint: nil)
        else { return false }
        return (try? choice(other.choice, from: listing))?.files.map(\.path)
            == remote.paths
    }

    private func isAccessory(_ model: GGUFModel, in listing: RepositoryListing)
        -> Bool
    {
        if let known = accessories[model] { return known }
        accessories[model] = outline(of: model.files, in: listing)?.isAccessory ?? false
        return accessories[model] == true
    }

    /// Opens GGUF files from their headers, or returns nil if that fails.
    private func outline(of files: [RepositoryFile], in listing: RepositoryListing) -> Checkpoint? {
        let choice = ModelChoice(files: files, isFolder: false)
        guard let address = lastListing?.address,
            let remote = try? remote(choice, named: "", address, listing)
        else { return nil }
        var reader = HeaderReader(
            hub: hub, model: remote, note: note,
            firstRequestByteCount: Limits.headerRequestByteCount)
        return try? reader.open()
    }
}
