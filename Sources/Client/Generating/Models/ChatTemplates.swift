public import Store
public import Wire

/// The chat templates that replace those of some models.
public struct ChatTemplates: Sendable {
    private var replacements: [(model: String, source: String)] = []

    public init() {}

    /// Replaces the chat template of the model with this name or digest by Jinja source.
    public mutating func replace(of model: String, with source: String) {
        replacements.append((model, source))
    }

    /// The Jinja source that replaces a stored model's chat template, if any. It reads the store.
    public func source(for manifest: ModelManifest, in store: ModelStore) -> String? {
        replacements.last { replacement in
            store.models(meantBy: replacement.model).contains {
                $0.manifest.digest == manifest.digest
            }
        }?.source
    }
}
