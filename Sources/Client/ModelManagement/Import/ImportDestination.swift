public import Circle
public import Downloads
import Glibc
public import Platform
public import Store

/// The data directory that a model is imported into, and the ways to reach the circle from it.
/// Under `sudo`, each kind of file access happens as a different user.
public protocol ImportDestination {
    /// Runs `body` on the data directory, as its owner.
    func change<Value>(_ body: (DataDirectory) throws -> Value) throws -> Value
    /// Runs `body`, which reads the invoking user's files.
    func read<Value>(_ body: () throws -> Value) throws -> Value
    /// The place for downloads, whose directory may not exist yet.
    func staging() throws -> DownloadStaging
    /// Connects to the circle, to which the directory's store then serves pieces.
    func visitCircle(from directory: DataDirectory) throws -> CircleVisit
    /// Connects to the user's own computers, among which a name means one model. Returns nil if
    /// there are none, as in an operator's fleet, whose policy decides about names.
    ///
    /// - Parameter isBrief: Whether to give up on silent computers within seconds.
    func visitHome(from directory: DataDirectory, isBrief: Bool) throws -> CircleVisit?
    /// The nodes that could run a model from the directory. It must return within seconds.
    func meshCapacity(from directory: DataDirectory) throws -> MeshCapacity
}

/// Where and as whom files are downloaded before their import.
public struct DownloadStaging {
    let directory: String
    let user: UserAccount
    /// Reads the variables that configure Hugging Face and proxies.
    let environment: (String) -> String?

    public init(directory: String, user: UserAccount, environment: @escaping (String) -> String?) {
        self.directory = directory
        self.user = user
        self.environment = environment
    }

    public func unfinishedDownloads(of source: String) -> [String] {
        ModelDownload.unfinished(source, in: directory)
    }

    /// Deletes what was downloaded and converted so far. Throws while the download runs.
    public func discardDownloads(of source: String, into destination: any ImportDestination) throws
    {
        for folder in unfinishedDownloads(of: source) {
            guard (try? File(folder + "/.lock", O_RDWR).isLocked) != true else {
                throw DataError("\(source) is being downloaded. Stop that command first.")
            }
            try destination.change { ModelStore(in: $0).discardImport(resumeKey: folder) }
            try user.act {
                Files.removeAll(folder)
                Files.removeEmptyDirectories(Files.parent(of: folder), upTo: directory)
            }
        }
    }

    public func ollamaModel(named name: String) -> OllamaModel? {
        OllamaModel(name, environment: environment)
    }

    /// The model in Ollama's store that a stored one was imported from, under whatever name.
    public func ollamaModel(of source: ModelRecord.Source) -> OllamaModel? {
        guard source.name.hasPrefix("ollama-") else { return nil }
        return OllamaModel.names(environment: environment)
            .first { ModelImporter.sourceName(ofOllamas: $0) == source.name }
            .flatMap(ollamaModel(named:))
    }
}

extension DataDirectory {
    /// The running node that uses the store to which this directory's models go.
    var nodeOfStore: RunningNode? {
        let isShared = ModelStore(in: self).path == Installation.store.path
        return runningNode() ?? (isShared ? RunningNode.ofInstalledService() : nil)
    }
}
