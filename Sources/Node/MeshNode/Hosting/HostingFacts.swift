internal import Circle
internal import Pipelines
internal import Primitives
internal import Wire

/// What `Hosting` needs to know of a node's other cores, at the moment of one call.
struct HostingFacts {
    let now: Instant
    let authority: Authority
    let duties: FleetDuties
    let circle: SharedModels
    /// The layers with which each update starts.
    let updates: OrderedTable<Digest, LayerRange>
    let inventories: InventoryTable
    let sources: PieceSources
    /// This process's own requests.
    let requests: [RoutedRequest]
    /// The stages that are running on this node, each under the digest that its client uses.
    let stages: [(request: RequestID, model: Digest, layers: LayerRange)]
}
