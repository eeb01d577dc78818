/// The location and size of the files of a model that has not been downloaded.
public struct RemoteModel: Hashable, Sendable {
    /// One file of a model that has not been downloaded.
    struct File: Hashable, Sendable {
        var name: String
        var byteCount: Int
        /// Where to fetch a model's file; nil if only its local copy is available.
        var url: String?
        /// The path of an unverified copy of a model's file in another tool's cache.
        var copy: String?
        /// The published hash or ETag, or empty.
        var identity = ""
    }

    /// The argument of `bored model get` that downloads this model.
    public let source: String
    /// The model's Hugging Face repository, as `owner/name`; nil for a direct file URL.
    public let repository: String?
    let files: [File]
    /// Whether the model is a safetensors directory rather than one or more GGUF files.
    public let isFolder: Bool
    /// The mmproj file to download with a GGUF model, which is not among its `files`.
    var projector: File?
    /// The one spelling of `source`: a repository of the hub, or else a URL without its query.
    public internal(set) var place = ""
    public internal(set) var commit = ""
    /// Whether the hub could not be asked, so that the files may be outdated.
    public internal(set) var isFromCache = false
    /// The paths of `files` in the repository.
    var paths: [String] = []

    /// The name of the model's GGUF file, or of its first part.
    public var fileName: String? { isFolder ? nil : files.first?.name }

    /// The name and published hash of each file, or nil if some file has no hash.
    public var identities: [(name: String, identity: String)]? {
        let all = (files + (projector.map { [$0] } ?? [])).sorted { $0.name < $1.name }
        return all.contains(where: \.identity.isEmpty) ? nil : all.map { ($0.name, $0.identity) }
    }

    /// Whether the names of a remote model's files suggest that it has a vision encoder.
    public var mayHaveEncoder: Bool {
        projector != nil || files.contains { $0.name.hasSuffix("processor_config.json") }
    }

    /// A remote GGUF model without its mmproj file.
    public var withoutProjector: RemoteModel {
        var model = self
        model.projector = nil
        return model
    }

    /// The total size of the model's files, without an mmproj file.
    public var byteCount: Int { files.reduce(0) { $0 + $1.byteCount } }

    /// The size of the model's files that no other tool on this machine has a copy of.
    public var missingByteCount: Int {
        (files + (projector.map { [$0] } ?? [])).reduce(0) {
            $0 + ($1.copy == nil ? $1.byteCount : 0)
        }
    }
}
