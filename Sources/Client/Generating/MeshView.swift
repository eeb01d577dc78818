public import Chats
public import MeshSession
public import Wire

/// A snapshot of the mesh's health and of the models that a service can use.
public struct MeshView: Sendable {
    public var health: HealthReport
    public var states: [SignedState]
    /// The models that a client can use now, on the mesh, from its own store or from its fleet's.
    public var models: [ModelTraits]
    /// The names of the models that this computer can run by itself.
    public var ownModels: [String] = []
    /// The digests of the models in the fleet's policy, which are on offer to customers.
    public var offered: [String] = []
    public var fleet = FleetReport()
    public var images = ImageCounters()

    /// Why a model of the user's is not among `models`. Nil if it is, or if there is no such model.
    public func failure(of name: String) -> String? {
        models.model(meantBy: name) == nil ? fleet.failure(of: name) : nil
    }
}
