import Checkpoints
import Platform

/// Which mmproj file, the vision encoder of a GGUF model, a download takes from the model's
/// repository.
public enum ProjectorChoice: Hashable, Sendable {
    case none
    /// A download takes the most suitable mmproj file, if the repository has one for the model.
    case best
    /// A download takes the mmproj file with this name or path in the repository.
    case named(String)

    /// Selects the mmproj file for a GGUF model's file in a repository: the nearest one with the
    /// best precision. Throws if a named file does not exist.
    func file(for model: RepositoryFile, in listing: RepositoryListing) throws(DownloadError)
        -> RepositoryFile?
    {
        let all = listing.files.compactMap { file in
            ProjectorName(file.name).map { (file: file, name: $0) }
        }
        switch self {
        case .none: return nil
        case .named(let word):
            let found =
                listing.files.first { $0.path == word } ?? listing.files.first { $0.name == word }
            if let found { return found }
            throw DownloadError(
                "Neither this computer nor \(listing.name) has the file '\(word)'. "
                    + (all.isEmpty
                        ? "The repository has no mmproj file."
                        : "Its mmproj files: \(all.map(\.file.path).joined(separator: ", "))."))
        case .best:
            // A repository may have several models, each with mmproj files named after it.
            let models = GGUFModel.all(in: listing.files)
            func order(_ file: RepositoryFile, _ name: ProjectorName) -> (Int, Int, Int, String) {
                let isBeside =
                    Files.parent(of: "/" + file.path) == Files.parent(of: "/" + model.path)
                let isNamed = name.model.isEmpty || name.names(model.path)
                return (isNamed ? 0 : 1, isBeside ? 0 : 1, name.rank, file.path)
            }
            return all.filter { _, name in
                name.names(model.path) || !models.contains { name.names($0.stem) }
            }.min { order($0.file, $0.name) < order($1.file, $1.name) }?.file
        }
    }
}
