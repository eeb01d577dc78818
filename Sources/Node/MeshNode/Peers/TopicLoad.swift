/// The load that a node has put on the few DHT nodes that store models' topics. Unlike its other
/// queries, this load does not spread as a swarm grows.
package struct TopicLoad: Sendable {
    package var lookupCount = 0
    /// The sum of the probabilities with which the node has published provider records.
    package var publicationCount = 0.0

    package init() {}
}
