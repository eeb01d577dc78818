import Glibc
import Platform
public import Primitives
import Wire

/// Lets the repository from which a model was downloaded serve as its name, as in Ollama.
extension ModelStore {
    func originMark(_ digest: Digest) -> String { "\(manifestsPath)/\(digest).origin" }

    /// Records where a model came from. A URL is left out, because it may contain a secret.
    public func noteOrigin(_ source: String, of digest: Digest) {
        guard let origin = Self.origin(source) else { return }
        try? Files.write(Array(origin.utf8), to: originMark(digest), mode: .inherited)
    }

    /// The newest stored model that was downloaded from a repository.
    func model(pulledFrom source: String) -> StoredModel? {
        guard let origin = Self.origin(source) else { return nil }
        return models().filter { model in
            [self, lender].contains {
                $0.flatMap { Files.text($0.originMark(model.manifest.digest)) } == origin
            }
        }.max { $0.storedAt < $1.storedAt }
    }

    private static func origin(_ source: String) -> String? {
        var name = source.lowercased().trimmingSpaces
        for prefix in ["hf://", "https://huggingface.co/", "huggingface.co/", "hf.co/"] {
            name.trimPrefix(prefix)
        }
        if name.hasSuffix(":latest") { name.removeLast(":latest".count) }
        return name.contains("/") && !name.contains("://") ? String(name) : nil
    }
}
