import Circle
import Glibc
import Platform
public import Primitives
import Wire

/// Where models came from. The repository from which one was downloaded can serve as its name, as
/// in Ollama.
extension ModelStore {
    func originMark(_ digest: Digest) -> String { "\(manifestsPath)/\(digest).origin" }
    func modelTypeMark(_ digest: Digest) -> String { "\(manifestsPath)/\(digest).type" }

    /// Records where a model came from.
    public func noteOrigin(_ source: String, of digest: Digest) {
        guard let origin = ModelName.origin(source) else { return }
        try? Files.write(Array(origin.utf8), to: originMark(digest), mode: .inherited)
    }

    /// The newest stored model that was downloaded from a repository.
    func model(pulledFrom source: String) -> StoredModel? {
        guard let origin = ModelName.origin(source) else { return nil }
        let found = models().filter { model in
            self.origin(of: model.manifest.digest) == origin
                || origin.contains("@") && model.record?.source.name.lowercased() == origin
        }.max {
            ($0.record?.version ?? 0, $0.storedAt) < ($1.record?.version ?? 0, $1.storedAt)
        }
        return found?.isOutdated == true ? found?.supersededBy.flatMap(model) : found
    }

    /// The Hugging Face repository of a model's safetensors files, if it was downloaded from one.
    public func repository(of digest: Digest) -> String? {
        origin(of: digest).flatMap { name in
            name.count { $0 == "/" } == 1 && !name.contains(":") && !name.contains("gguf")
                ? name : nil
        }
    }

    func noteModelType(_ type: String, of digest: Digest) {
        try? Files.write(
            Array(type.utf8.prefix(80)), to: modelTypeMark(digest), mode: .inherited,
            isDurable: false)
    }

    /// The `model_type` of the Hugging Face files that a model was imported from on this computer.
    public func modelType(of digest: Digest) -> String? {
        Files.text(modelTypeMark(digest)) ?? lender?.modelType(of: digest)
    }

    public func origin(of digest: Digest) -> String? {
        Files.text(originMark(digest)).flatMap { $0.isPlain ? ModelName.origin($0) : nil }
            ?? lender?.origin(of: digest)
    }
}
