public import Chats
public import MeshSession

/// A snapshot of the mesh's health and of the models that a service can use.
public struct MeshView: Sendable {
    public var health: HealthReport
    /// The models that a client can use now, on the mesh or from its own store.
    public var models: [ModelTraits]
    /// The names of the models that this computer can run by itself.
    public var ownModels: [String] = []
    public var images = ImageCounters()
}
