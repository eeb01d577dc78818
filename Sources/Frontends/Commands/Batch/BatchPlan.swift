import Presence
public import Primitives

/// What is left to do of a batch, from a first look at its input.
struct BatchPlan {
    /// For each request, in the order of the input.
    private(set) var isAnswered: [Bool] = []
    private(set) var problemCount = 0
    /// The first ones.
    private(set) var problems: [BatchProblem] = []
    /// Results of earlier runs whose request the input does not have.
    private(set) var strangers: Set<BatchDigest>
    private var linesByID: [BatchDigest: Int] = [:]

    /// - Parameter answered: what earlier runs have done.
    init(answered: Set<BatchDigest>) { strangers = answered }

    var requestCount: Int { isAnswered.count }
    var openCount: Int { isAnswered.count { !$0 } }

    mutating func add(_ line: BatchLine) {
        do throws(BatchProblem) {
            let request = try BatchRequest(line)
            let id = BatchDigest(of: Array(request.customID.utf8))
            if let first = linesByID[id] {
                throw BatchProblem(
                    line.number, "has the custom_id \"\(request.customID)\" of line \(first)")
            }
            guard isAnswered.count < Limits.batchRequestCount else {
                throw BatchProblem(
                    line.number, "is one too many: a batch has \(Limits.batchRequestCount) at most")
            }
            linesByID[id] = line.number
            isAnswered.append(strangers.remove(request.digest) != nil)
        } catch {
            problemCount += 1
            if problems.count < Limits.shownProblemCount { problems.append(error) }
        }
    }
}

/// How far a batch is, in words.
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

    /// `120 of 1000, 14 min left`; without the time where nothing tells it yet.
    public func words(at now: Instant) -> String {
        let words = "\(doneCount) of \(requestCount)"
        let (fresh, left) = (doneCount - doneBefore, requestCount - doneCount)
        guard fresh > 0, left > 0 else { return words }
        let seconds = Double(now.since(start).nanoseconds) / 1e9 / Double(fresh) * Double(left)
        return words + ", \(durationText(seconds: Int(min(seconds, 1e12).rounded(.up)))) left"
    }
}
