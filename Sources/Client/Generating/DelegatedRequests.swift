import Chats
import Grammars
import MeshNode
import Primitives
import Tasks
import TextGeneration
import Transformers

/// The requests of batches that a client gives to its workers' backlogs, by model and customer.
struct DelegatedRequests {
    /// A tokenized request whose responses are generation tasks.
    final class Request {
        /// The tokens to expect of a response that has no lower limit.
        private static let longResponseCount = 4_096

        let request: RunningRequest
        let residence: Residence?
        let job: Job
        /// The prompts of its responses. The tokens take less memory as the tasks' parameters.
        private let prompts: [(prompt: TokenPrompt, parameters: [UInt8])]
        /// The responses' grammar. Its matcher would take far more memory.
        let grammar: Grammar?
        /// The tokens that it may well take of a quota.
        let tokenCount: Int
        /// The tickets of the open tasks, and the responses so far, both by the response's index.
        var tickets: [Int: UInt64] = [:]
        var responses: [Int: GenerationOutcome.Response] = [:]
        /// The Unix time at which the first of those arrived.
        var answeredAt = UInt64.max
        fileprivate var isSubmitted = false

        init(
            _ request: RunningRequest, _ prompts: [TokenPrompt], _ tasks: [GenerationTask],
            _ residence: Residence?, in job: Job
        ) {
            (self.request, self.residence, self.job) = (request, residence, job)
            grammar = prompts.first?.settings.grammar?.grammar
            tokenCount = tasks.reduce(0) {
                $0 + $1.prompt.count + min($1.tokenLimit, Self.longResponseCount)
            }
            self.prompts = zip(prompts, tasks).map { prompt, task in
                var bare = prompt
                (bare.ids, bare.settings.grammar) = ([], nil)
                return (bare, task.encoded)
            }
        }

        var tasks: [GenerationTask] { prompts.compactMap { try? .init(decoding: $0.parameters) } }

        var tokenPrompts: [TokenPrompt] {
            zip(prompts, tasks).map { entry, task in
                var prompt = entry.prompt
                prompt.ids = task.prompt
                prompt.settings.grammar = grammar.flatMap {
                    request.model?.grammars.matcher(for: $0)
                }
                return prompt
            }
        }
    }

    /// The requests of one customer for one model.
    final class Job {
        struct Key: Hashable {
            let model: Digest
            let customer: CustomerID
        }

        /// How long a job waits before it tries a chain again, after one that had only its workers.
        private static let trialWaits = Interval.seconds(1)...Interval.seconds(30)

        /// How long a new job looks for workers: once it knows of nodes, and at most.
        private static let searchTimes = Interval.milliseconds(500)...Interval.seconds(5)

        /// The compiled size of the different grammars of submitted requests, about 200 MB.
        private static let grammarNodeLimit = 2_000_000

        let id: JobID
        /// The only peers that may see the requests, or nil for any.
        let allowedPeers: [NodeID]?
        /// The requests that wait for the job to have room. Some may have been canceled.
        var waiting: ArraySlice<ClientRequestID> = []
        /// The requests that wait for a chain: no worker could answer them, or within the quota.
        var declined: ArraySlice<ClientRequestID> = []
        var places: [UInt64: AnswerPlace] = [:]
        /// The sum of the `tokenCount` of the requests that have been submitted, until they return.
        private var submittedTokenCount = 0
        /// How many of those requests have each grammar, and the size of all these grammars.
        private var grammars: [Grammar: Int] = [:]
        private var grammarNodeCount = 0
        /// The requests that have left the job for chains, with those chains once they are known.
        var chained: [ClientRequestID: (request: Request, chain: [NodeID]?)] = [:]
        var trials = (wait: Backoff(trialWaits), nextAt: Instant.origin)
        /// Until when a new job without workers waits for some, and the latest that this can be.
        private(set) var search: (end: Instant, limit: Instant)
        /// When the job last had a request.
        var usedAt: Instant

        init(_ id: JobID, allowedPeers: [NodeID]?, at now: Instant) {
            (self.id, self.allowedPeers, usedAt) = (id, allowedPeers, now)
            search = (now + Self.searchTimes.lowerBound, now + Self.searchTimes.upperBound)
        }

        /// Gives a new job more time, because the client has yet to hear from its peers.
        func extendSearch(at now: Instant) {
            search.end = min(now + Self.searchTimes.lowerBound, search.limit)
        }

        /// Counts a request as submitted, if the customer's quota and this process's memory allow.
        func admit(_ entry: Request) -> Bool {
            // The workers would be paid for responses that the customer can't have.
            let quota = entry.request.account?.remainingTokenCount ?? .max
            guard submittedTokenCount + entry.tokenCount <= quota,
                grammarNodeCount < Self.grammarNodeLimit
            else { return false }
            submittedTokenCount += entry.tokenCount
            entry.isSubmitted = true
            guard let grammar = entry.grammar else { return true }
            if grammars[grammar] == nil { grammarNodeCount += grammar.nodeCount }
            grammars[grammar, default: 0] += 1
            return true
        }

        func release(_ entry: Request) {
            guard exchange(&entry.isSubmitted, with: false) else { return }
            submittedTokenCount -= entry.tokenCount
            guard let grammar = entry.grammar, let count = grammars[grammar] else { return }
            grammars[grammar] = count > 1 ? count - 1 : nil
            if count == 1 { grammarNodeCount -= grammar.nodeCount }
        }

        var isEmpty: Bool { waiting.isEmpty && declined.isEmpty && places.isEmpty }

        /// Whether the chains that do something for the job could take another request. One at a
        /// time looks for further chains.
        var hasChainRoom: Bool {
            let chains = chained.values.compactMap(\.chain)
            let limit = min(Limits.batchRequestsPerChain * Set(chains).count, Limits.chainedCount)
            return chained.count < limit
                || chained.count == limit && chains.count == limit
                    && limit < Limits.chainedCount
        }
    }

    var requests: [ClientRequestID: Request] = [:]
    var jobs: [Job.Key: Job] = [:]
    /// The batches that wait for the closing checks of their customer's jobs.
    var conclusions: [(customer: CustomerID, completion: @Sendable () -> Void)] = []
    /// When the jobs next have to be looked after, even if nothing happens.
    var nextDeadline = Instant.never
}

extension TokenPrompt {
    /// The task that generates the prompt's response, or nil if a worker could not do that alone.
    func task(for request: AnswerRequest, _ model: OpenedModel) -> GenerationTask? {
        let shape = model.text.shape
        let stops = model.text.stops(for: request, model.traits, promptIDs: ids)
        // A worker would also stop in reasoning, and before the response has its minimum length.
        let stopsHere =
            (stops as? ResponseStops)?.skipsReasoning == true
            || settings.sampling.extras.minimumTokenCount > 0
        guard images.isEmpty, settings.likelihoodCount == nil, !settings.keepsPromptLikelihoods,
            settings.sampling.fitsOrder, request.reasoningTokenCount == nil,
            stops == nil || stops is ResponseStops,
            let constraints = Constraints.encode(
                stopStrings: stopsHere ? [] : settings.stopStrings,
                grammar: settings.grammar?.grammar),
            let generation = try? Generation(
                promptIDs: ids, settings: settings, vocabularySize: shape.vocabularySize,
                contextLength: min(shape.contextLength, Limits.longCachePositionCount),
                originalContextLength: shape.rotation.originalContextLength,
                firstCachePositionCount: Limits.cachePositionCount)
        else { return nil }
        // A response that outgrows its first KV cache goes on on a chain.
        let end = min(generation.positionCountMaximum, generation.cachePositionCount + 1)
        var task = GenerationTask(
            prompt: ids, tokenLimit: end - ids.count, stopIDs: settings.stopIDs,
            sampling: settings.sampling.encoded)
        (task.positionLimit, task.precision) = (generation.cachePositionCount, settings.precision)
        task.constraints = constraints
        return task.isWithinLimits ? task : nil
    }
}
