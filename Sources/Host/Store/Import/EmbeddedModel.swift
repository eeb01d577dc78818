import CModel
public import Checkpoints
import Glibc
public import Identity
public import Platform
import Primitives
import Wire

/// The small model inside the program, so that a first prompt needs no download.
public enum EmbeddedModel {
    /// How long a first command waits for another import or removal; then it says so.
    static let embeddedImportPatience = Interval.seconds(60)

    public static let name = "boredling"

    /// The bytes of its GGUF file.
    public static var region: Region {
        let count = Int(bored_model_byte_count())
        // Constant data of the program: it lives as long as the process does.
        return unsafe Region(
            owner: Owner(), bytes: UnsafeRawBufferPointer(start: bored_model_bytes(), count: count))
    }

    private final class Owner: Sendable {}

    /// Imports it into the store, unless it is there. It replaces the one of another version of the
    /// program, but never a model of this name that a person imported.
    ///
    /// Of several first commands at once one does it. The others wait, as all do while another
    /// import or removal has the store.
    public static func add(to store: ModelStore, keys: NodeKeys) throws(DataError) {
        let end = SystemClock.now() + EmbeddedModel.embeddedImportPatience
        var triesLeft = 3
        while true {
            do throws(DataError) { return try importOnce(into: store, keys: keys) } catch {
                // Whoever had the store may have finished since.
                if !store.isChanging { triesLeft -= 1 }
                guard triesLeft > 0, SystemClock.now() < end else { throw error }
            }
            while store.isChanging, SystemClock.now() < end { usleep(20_000) }
        }
    }

    private static func importOnce(into store: ModelStore, keys: NodeKeys) throws(DataError) {
        let file = fileMark
        guard let older = removableVersions(in: store, file) else { return }
        let signed = try store.importModel(checkpoint(), name: name, keys: keys, isDurable: false)
        let digest = signed.manifest.digest
        try store.markFromProgram(digest, file: file)
        for model in older where model.manifest.digest != digest {
            try store.remove(model.manifest.digest)
        }
    }

    /// Models of this name that came with another version of the program; nil where there is
    /// nothing to import.
    private static func removableVersions(in store: ModelStore, _ file: Digest) -> [StoredModel]? {
        let named = store.models(matching: name).filter { $0.hasAllPieces && $0.isReadable }
        let older = named.filter { model in
            store.programFile(model.manifest.digest).map { $0 != file } ?? false
        }
        return older.count < named.count ? nil : older
    }

    /// A hash that differs between versions of the file. Its last bytes are weights, which no two
    /// trainings share; hashing all of it would cost every command some milliseconds.
    private static var fileMark: Digest {
        let count = region.byteCount
        return Digest.of(region.bytes(in: max(0, count - (1 << 16))..<count), for: .chunk)
    }

    /// Its file, read.
    public static func checkpoint() throws(DataError) -> Checkpoint {
        do { return try GGUF.open(NamedRegion(name: "\(name).gguf", region: region)) } catch {
            throw DataError("The embedded model can't be read. \(error)")
        }
    }
}

extension ModelStore {
    /// Whether another process imports or removes a model just now.
    fileprivate var isChanging: Bool {
        guard let file = try? File(path + "/lock", O_RDWR) else { return false }
        guard let lock = FileLock(file) else { return true }
        _ = consume lock
        return false
    }
}
