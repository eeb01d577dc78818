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
        return try ModelChoice(asked, from: listing)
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
        let choice = ModelChoice(files: model.files, isFolder: false)
        guard let address = lastListing?.address,
            let remote = try? remote(choice, named: "", address, listing)
        else { return false }
        var reader = HeaderReader(
            hub: hub, model: remote, note: note,
            firstRequestByteCount: Limits.headerRequestByteCount)
        accessories[model] = (try? reader.open())?.isAccessory ?? false
        return accessories[model] == true
    }
}
