import Presence
public import Primitives

/// The work remaining in a batch, determined by a first pass over the input.
struct BatchPlan {
    /// Whether each request of a batch already has a result from an earlier run, in input order.
    private(set) var isAnswered: [Bool] = []
    private(set) var problemCount = 0
    /// The first few invalid lines of a batch's input file, to show to the user.
    private(set) var problems: [BatchProblem] = []
    /// Results from earlier runs of a batch that match no request in its input file.
    private(set) var strangers: Set<BatchDigest>
    private var linesByID: [BatchDigest: Int] = [:]

    /// Starts an empty plan of a batch's remaining work, to which the input lines are then added.
    ///
    /// - Parameter answered: The requests that earlier runs completed.
    init(answered: Set<BatchDigest>) { strangers = answered }

    var requestCount: Int { isAnswered.count }
    var openCount: Int { isAnswered.count { !$0 } }

    mutating func add(_ line: BatchLine) {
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
            isAnswered.append(strangers.remove(request.digest) != nil)
        } catch {
            problemCount += 1
            if problems.count < Limits.shownProblemCount { problems.append(error) }
        }
    }
}

/// Tracks a batch's progress and estimates the time remaining.
public struct BatchProgress {
    let requestCount: Int
    private(set) var doneCount: Int
    private let doneBefore: Int
    private let start: Instant

    public init(requestCount: Int, doneCount: Int, at now: Instant) {
        self.requestCount = requestCount
        self.doneCount = doneCount
        doneBefore = doneCount
        start = now
    }

    public mutating func addDone() { doneCount += 1 }

    var share: Double { requestCount == 0 ? 1 : Double(doneCount) / Double(requestCount) }

    /// A batch's progress as text, such as `120 of 1000, 14 min left`. The time is omitted until it
    /// can be estimated.
    public func words(at now: Instant) -> String {
        let words = "\(doneCount) of \(requestCount)"
        let (fresh, left) = (doneCount - doneBefore, requestCount - doneCount)
        guard fresh > 0, left > 0 else { return words }
        let seconds = Double(now.since(start).nanoseconds) / 1e9 / Double(fresh) * Double(left)
        return words + ", \(durationText(seconds: Int(min(seconds, 1e12).rounded(.up)))) left"
    }
}
