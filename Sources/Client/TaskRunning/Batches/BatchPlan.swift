import Primitives
public import TextInput

/// The work remaining in a batch, determined by a first pass over the input.
public struct BatchPlan {
    /// Whether each request of a batch already has a result from an earlier run, in input order.
    public private(set) var isAnswered: [Bool] = []
    public private(set) var problemCount = 0
    /// The first few invalid lines of a batch's input file, to show to the user.
    public private(set) var problems: [BatchProblem] = []
    /// Results from earlier runs of a batch that match no request in its input file.
    public private(set) var unmatched: Set<BatchDigest>
    private var linesByID: [BatchDigest: Int] = [:]

    /// Starts an empty plan of a batch's remaining work, to which the input lines are then added.
    ///
    /// - Parameter answered: The requests that earlier runs completed.
    public init(answered: Set<BatchDigest>) { unmatched = answered }

    public var requestCount: Int { isAnswered.count }
    public var openCount: Int { isAnswered.count { !$0 } }

    public mutating func add(_ line: FileLine) {
        do throws(BatchProblem) {
            let request = try BatchRequest(line)
            let id = BatchDigest(of: Array(request.customID.utf8))
            if let first = linesByID[id] {
                throw BatchProblem(
                    line.number, "repeats the custom_id \"\(request.customID)\" from line \(first)")
            }
            guard isAnswered.count < Limits.batchRequestCount else {
                throw BatchProblem(
                    line.number,
                    "exceeds the limit of \(Limits.batchRequestCount) requests per batch")
            }
            linesByID[id] = line.number
            isAnswered.append(unmatched.remove(request.digest) != nil)
        } catch {
            problemCount += 1
            if problems.count < Limits.shownProblemCount { problems.append(error) }
        }
    }
}
