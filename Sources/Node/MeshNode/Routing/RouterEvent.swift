/// What a request that lacks stages should do next. `Node` applies events in the order returned.
package enum RouterEvent: Hashable, Sendable {
    /// Fail the request, because its timeout for finding stages has expired.
    case giveUp
    /// Release a waiting request's remaining stages, so that other requests can use their capacity.
    case releaseSeats
    /// Tell whoever opened a request that it is waiting for stages.
    case reportWaiting
    /// Ask idle nodes to load the layers that a request lacks.
    case recruitHolders
    /// Search the mesh for holders of the layers that a request lacks.
    case searchHolders
}
