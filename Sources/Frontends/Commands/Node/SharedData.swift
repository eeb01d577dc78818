import Glibc
import ModelManagement
import Platform
import Primitives
import Store

/// A data directory that several nodes of one machine share, such as the containers of a service.
/// The nodes read its models in place, and form one circle with the clients that use it.
struct SharedData {
    static let option = OptionSpecification(
        .sharedData, .value("DIR"),
        "data directory of this machine's clients: nodes that share it trust each other, and "
            + "download a --model from Hugging Face into it once")

    private let directory: DataDirectory
    let circleSecret: [UInt8]

    /// Opens the directory of `--shared-data`, if any, and downloads the models that it lacks.
    /// Nodes that start together take turns, so the others wait for the first one's download.
    init?(_ settings: Settings, log: NodeLog) throws {
        guard let path = settings.string(.sharedData) else { return nil }
        directory = try DataDirectory(path)
        let lock = try Self.waitForTurn(in: directory)
        circleSecret = directory.keepCircleSecret(joined: nil, group: try settings.group())
        let missing = try settings.list(.model).filter(lacks(repository:))
        for word in missing {
            log.write("downloading", "\(word) into \(directory.path)")
            try download(word, printsJSON: settings.wantsJSON)
        }
        _ = consume lock
        // The import's threads remain, and would take the signals that the node has to handle.
        guard missing.isEmpty else { throw Restart() }
    }

    private func download(_ word: String, printsJSON: Bool) throws {
        let arguments = [word, "--data", directory.path] + (printsJSON ? ["--json"] : [])
        _ = try GetCommand.run(
            Settings(
                GetCommand.specification, arguments: arguments, environment: { _ in nil },
                readFile: { _ in nil }))
        guard try !lacks(repository: word) else {
            throw CommandError(
                "\(word) was downloaded, but --model needs its name. See bored model list --data "
                    + shellQuoted(directory.path))
        }
    }

    /// A node's own store, through which the shared models are available too.
    func store(of node: DataDirectory) -> ModelStore {
        ModelStore(path: ModelStore(in: node).path, lender: ModelStore(in: directory))
    }

    private func lacks(repository word: String) throws -> Bool {
        try word.contains("/") && !ModelReference.isFile(word) && !ModelReference.isLocal(word)
            && ModelStore(in: directory).model(named: word)?.hasAllPieces != true
    }

    /// The wait ends with the other node's download, which has timeouts of its own.
    private static func waitForTurn(in directory: DataDirectory) throws -> FileLock {
        while true {
            let file = try File(directory.path, O_RDONLY | O_DIRECTORY)
            if let lock = FileLock(file) { return lock }
            usleep(100_000)
        }
    }
}
