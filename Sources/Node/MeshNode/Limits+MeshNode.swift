internal import Primitives

extension Limits {
    /// The most pieces without a manifest that a node tracks. Further ones are refused.
    static let depositCount = 2 * layerCount
    /// The most ended requests that wait for their steps in flight. Further ones end at once.
    static let drainingRequestCount = 256
}
