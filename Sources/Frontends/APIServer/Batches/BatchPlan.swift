import Chats
import Gateway
import JSON
public import Primitives
public import Tables
public import TaskRunning

/// What a first pass over a batch's input has found.
public struct BatchPlan {
    /// Problems of one kind: how many there are, and the first few.
    public struct Problems {
        public private(set) var count = 0
        public private(set) var first: [BatchProblem] = []

        mutating func add(_ problem: BatchProblem) {
            count += 1
            if first.count < Limits.shownProblemCount { first.append(problem) }
        }
    }

    public let input: BatchInput
    /// Each request in input order, with its index in `targets` if it runs a model.
    public private(set) var items: [(digest: BatchDigest, textDigest: BatchDigest, target: Int?)] =
        []
    public private(set) var targets: [BatchTarget] = []
    /// The models in the order of their appearance, each with the first request that names it.
    public private(set) var models: [(name: BatchModelName, request: RowLocation)] = []
    public private(set) var first: BatchRequest?
    /// The lines that are no requests. They keep the batch from running.
    public private(set) var invalid = Problems()
    /// The requests whose bodies the API rejects. Each gets its error as its result.
    public private(set) var rejected = Problems()
    /// The first few fields that have no effect, each with the first request and the number of all.
    public private(set) var ignored: [(name: String, first: RowLocation, count: Int)] = []
    public private(set) var omissions = Omissions()

    /// Reads the whole input.
    ///
    /// - Parameters:
    ///   - replacement: The model for all requests of its kind.
    ///   - endpoint: The only `url` that requests may have, or nil for any.
    ///   - check: Is called for each request, and may stop the pass.
    public init(
        _ input: BatchInput, replacement: BatchModelName? = nil, endpoint: String? = nil,
        limit: Int = Limits.batchRequestCount, check: () throws -> Void = {}
    ) throws {
        self.input = input
        var (table, seen) = (try input.open(), [BatchDigest: RowLocation]())
        while let row = try table.next() {
            try check()
            guard items.count + invalid.count < limit, models.count <= Limits.batchModelCount else {
                let sentence =
                    "A batch may have \(limit) requests for \(Limits.batchModelCount) models. "
                    + "Split the input."
                invalid.add(BatchProblem(row.location, "too_many_tasks", sentence))
                return
            }
            do throws(BatchProblem) {
                let request = try BatchRequest(row)
                let id = request.customID.string ?? JSONText.of(request.customID)
                if let twin = seen.updateValue(
                    row.location, forKey: BatchDigest(of: Array(id.utf8)))
                {
                    throw BatchProblem(
                        row.location, "duplicate_custom_id",
                        "The custom_id \(quoted(id)) is also on \(twin). Each must be unique.")
                }
                if let endpoint, !Gateway.isSameRoute(request.url, endpoint) {
                    throw BatchProblem(
                        row.location, "mismatched_url",
                        "The url \(quoted(request.url)) is not the batch's endpoint, \(endpoint).")
                }
                first = first ?? request
                items.append((request.digest, request.textDigest, target(of: request, replacement)))
            } catch { invalid.add(error) }
        }
        omissions = table.omissions
    }

    private mutating func note(ignored names: [String], in request: BatchRequest) {
        for name in names {
            if let index = ignored.firstIndex(where: { $0.name == name }) {
                ignored[index].count += 1
            } else if ignored.count < Limits.ignoredFieldCount {
                ignored.append((name, request.location, 1))
            }
        }
    }

    private mutating func target(of request: BatchRequest, _ replacement: BatchModelName?) -> Int? {
        let work: BatchWork
        let outside = request.otherNames.prefix(Limits.ignoredFieldCount)
        note(ignored: outside.map { Gateway.printable(field: $0) + " outside body" }, in: request)
        do { work = try BatchWork(request) { note(ignored: $0, in: request) } } catch {
            rejected.add(BatchProblem(request.location, "invalid_request", error.message))
            return nil
        }
        guard var target = BatchTarget(work) else { return nil }
        if let replacement, replacement.purpose == target.model.purpose {
            target.model = replacement
        }
        if let index = targets.firstIndex(of: target) { return index }
        if !models.contains(where: { $0.name == target.model }) {
            models.append((target.model, request.location))
        }
        targets.append(target)
        return targets.count - 1
    }
}
