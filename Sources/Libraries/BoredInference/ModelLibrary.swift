import Checkpoints
import Glibc
import Identity
import Platform
import Primitives
package import Store
import TextGeneration
import Wire

/// The models in a data directory. These are the ones that `bored model list` shows, so a program
/// can use whatever `bored model get` has downloaded.
public struct ModelLibrary: Sendable {
    /// The name of the tiny demo model that is built into the library and needs no download.
    public static let builtInModel = EmbeddedModel.name

    package let directory: DataDirectory
    package let store: ModelStore

    /// Opens a data directory, creating it if necessary.
    ///
    /// - Parameter path: nil for the directory of the `bored` command: `BORED_DATA` or `~/.bored`.
    public init(directory path: String? = nil) throws(BoredError) {
        directory = try BoredError.catching {
            try DataDirectory(named: path) { name in
                // The variable's value is copied at once.
                unsafe getenv(name).map { unsafe String(cString: $0) }
            }
        }
        store = ModelStore(visibleIn: directory)
    }

    /// Copies a GGUF file or a safetensors directory into the data directory, unless it is already
    /// there. Returns the model's digest, which `load` accepts as a name.
    public func importModel(at path: String) throws(BoredError) -> String {
        let source = ModelFiles.Source(path)
        let signed = try BoredError.catching {
            if let stored = source.flatMap({ store.model(from: $0) }) { return stored.signed }
            var checkpoint = try ModelFiles.open(path)
            _ = try ModelFiles.addVision(from: .automatic, to: &checkpoint, at: path)
            checkpoint = store.olderImport(of: checkpoint, name: nil) ?? checkpoint
            return try store.importModel(
                checkpoint, keys: try directory.keys(), isNameUnique: true, source: source)
        }
        return signed.manifest.digest.description
    }

    /// Loads a stored model, by name or digest, to run in this process. Its weights are
    /// memory-mapped.
    ///
    /// - Parameter threadCount: the number of compute threads, or nil for one per CPU.
    public func load(_ name: String, threadCount: Int? = nil) throws(BoredError) -> LanguageModel {
        try BoredError.catching {
            if EmbeddedModel.isMeant(by: name) {
                try EmbeddedModel.add(to: store, keys: try directory.keys())
            }
            let found = store.models(matching: name)
            guard found.count == 1 else {
                throw BoredError(
                    found.isEmpty ? .unknownModel : .invalidArgument,
                    found.isEmpty
                        ? "Model '\(name)' is not in \(directory.path). Import it, or download it "
                            + "with bored pull."
                        : "\(found.count) stored models are named '\(name)'. Use a digest.")
            }
            return try LanguageModel(
                TextModel(found[0].manifest, store: store), store: store,
                threadCount: threadCount ?? MachineCPUs.count)
        }
    }
}
