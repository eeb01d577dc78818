import Checkpoints
import Downloads
import Glibc
import Platform
import Policies
import Primitives
import Store
import Wire

/// A curated model's files on its hub, from which single pieces are made. Only a piece's own
/// tensors are downloaded, and the hash in the catalog vouches for the result.
final class HubModel {
    let model: CuratedCatalog.Model
    /// Several clients may share a directory.
    private let lock: FileLock
    private let stream: ModelStream
    private let checkpoint: Checkpoint
    private let job: PieceImport

    /// Reads the model's headers, configuration and tokenizer.
    init(
        _ model: CuratedCatalog.Model, in directory: DataDirectory,
        environment: (String) -> String?, onResponse: () -> Void, isWanted: @escaping () -> Bool
    ) throws {
        // A curator must not be able to point volunteers at a server of its choice.
        guard case .repository(let address) = try ModelAddress(model.source, endpoint: nil),
            address.endpoint == nil
        else { throw DataError("The catalog names no Hugging Face repository.") }
        guard
            let lock = FileLock(try File(directory.file("hub.lock"), O_RDWR | O_CREAT, mode: 0o600))
        else { throw DataError("Another command is downloading from the hub.") }
        self.lock = lock
        let store = ModelStore(in: directory)
        for path in [directory.file("downloads"), store.path + "/imports"] { Files.removeAll(path) }
        let download = try ModelDownload(
            into: directory.file("downloads"), environment: environment, now: SystemClock.now,
            tell: { _ in isWanted() })
        download.projectorChoice = .none
        let remotes = try download.find(model.source)
        onResponse()
        for remote in remotes { _ = try download.open(remote) }
        guard let stream = try download.stream() else {
            throw DataError("This server or file system does not support partial downloads.")
        }
        try stream.fetchHeaders()
        (self.model, self.stream) = (model, stream)
        checkpoint = try ModelFiles.open(stream.path, vision: .none) { _ in }
        job = try PieceImport(
            checkpoint, name: model.manifest.name, into: store, isNameUnique: false,
            resumeKey: stream.folder)
    }

    deinit {
        job.discard()
        stream.remove()
    }

    /// Puts a piece into the store.
    ///
    /// - Parameter charge: Is told how many bytes are about to be downloaded.
    func store(pieceIndex index: Int, charge: (Int) -> Void) throws {
        let piece = model.manifest.pieces[index]
        let mismatch = DataError("The repository's files don't match the catalog.")
        guard let tensors = job.tensors(ofPiece: index, byteCount: piece.byteCount) else {
            throw mismatch
        }
        charge(tensors.reduce(0) { $0 + $1.byteRange.count })
        try stream.fetchUnverified(tensors, of: checkpoint)
        guard try job.store(index, ifEqualTo: piece) else { throw mismatch }
    }
}
