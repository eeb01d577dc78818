public import Primitives

/// Limits of a file of requests.
extension Limits {
    /// The maximum number of lines in the request file of `bored batch`. A longer file is rejected
    /// and can be split.
    public static let batchRequestCount = 1_000_000
    /// The maximum number of invalid lines in the request file of `bored batch` that are reported
    /// individually. The rest are only counted.
    public static let shownProblemCount = 10
}
