/// What a request that lacks stages should do next. `Node` applies events in the order returned.
package enum RouterEvent: Hashable, Sendable {
    /// The timeout has expired, so fail the request.
    case giveUp
    /// Release the seats that the request holds at its remaining stages.
    case releaseSeats
    /// Tell whoever opened the request that it is waiting.
    case reportWaiting
    /// Ask idle nodes to load the missing layers.
    case recruitHolders
    /// Search the mesh for holders of the missing layers.
    case searchHolders
}
