import Primitives

/// Model files that other tools have fetched on this machine. Nothing is written there.
struct LocalCopies {
    /// `HF_HUB_CACHE`: repositories with their files by hash.
    var hubCache: String?
    /// Ollama's folders: files by hash.
    var ollamaFolders: [String]
    /// LM Studio's folders: `owner/name/file`.
    var studioFolders: [String]

    init(_ settings: HubSettings, environment: (String) -> String?) {
        hubCache = settings.cacheFolder
        let home = environment("HOME")
        ollamaFolders =
            [environment("OLLAMA_MODELS"), home.map { $0 + "/.ollama/models" }].compactMap { $0 }
            // Where its service keeps them.
            + ["/usr/share/ollama/.ollama/models"]
        guard let home else {
            studioFolders = []
            return
        }
        let moved = Disk.text(home + "/.lmstudio-home-pointer")?.trimmed
        studioFolders = [moved, home + "/.lmstudio", home + "/.cache/lm-studio"].compactMap { $0 }
            .map { $0 + "/models" }
    }

    /// Files that may be the wanted one: of its size, and by its name or hash.
    func candidates(for file: RepositoryFile, of repository: String) -> [String] {
        var paths: [String] = []
        if let digest = file.digest {
            if let hubCache {
                paths.append("\(hubCache)/\(Self.folder(of: repository))/blobs/\(digest.digits)")
            }
            if case .sha256(let digits) = digest {
                paths += ollamaFolders.map { "\($0)/blobs/sha256-\(digits)" }
            }
        }
        paths += studioFolders.map { "\($0)/\(repository)/\(file.path)" }
        return paths.filter { path in
            Disk.byteCount(path).map { $0 == file.byteCount } ?? false
        }
    }

    private static func folder(of repository: String) -> String {
        "models--" + repository.split(separator: "/").joined(separator: "--")
    }

    /// What the hub's cache knows of a repository, for when the hub can't be asked. Its files are
    /// links to others that are named by their hash.
    func listing(of address: RepositoryAddress) -> RepositoryListing? {
        guard let hubCache else { return nil }
        let folder = "\(hubCache)/\(Self.folder(of: address.name))"
        let commit = Disk.text("\(folder)/refs/\(address.revision)")?.trimmed ?? address.revision
        guard RepositoryListing.isUsable(commit) else { return nil }
        var files: [RepositoryFile] = []
        add("", depth: 0)
        return files.isEmpty
            ? nil : RepositoryListing(name: address.name, commit: commit, files: files)

        func add(_ path: String, depth: Int) {
            let place = "\(folder)/snapshots/\(commit)/\(path)"
            for name in Disk.names(in: place) where files.count < Limits.repositoryFileCount {
                let full = place + name
                if let byteCount = Disk.byteCount(full) {
                    let digest = Disk.link(at: full).flatMap { link in
                        FileDigest(String(link.split(separator: "/").last ?? ""))
                    }
                    guard digest != nil else { continue }
                    files.append(
                        RepositoryFile(path: path + name, byteCount: byteCount, digest: digest))
                } else if depth < 4 {
                    add(path + name + "/", depth: depth + 1)
                }
            }
        }
    }
}
