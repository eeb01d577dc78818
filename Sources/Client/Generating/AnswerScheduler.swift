import Chats
import MeshNode
import Pipelines
import Primitives
import Runtime
import TextGeneration

/// Identifies one of the responses to a request, which may ask for several.
struct AnswerPlace: Hashable {
    var request: ClientRequestID
    var answer: Int
}

/// Decides which of a client's responses run and which wait.
struct AnswerScheduler {
    /// Maps the ID of each chain request that is open on the node to the response that it
    /// generates.
    private(set) var running: [RequestID: AnswerPlace] = [:]
    /// The running responses that need work in every iteration of the event loop, not just on node
    /// events: those with private layers or a minimum time between tokens.
    private(set) var polled: [AnswerPlace] = []
    /// The responses that have not started because too many others are running, in order of
    /// arrival.
    private var waiting: [AnswerPlace] = []
    /// Whether a queued response may be able to start, because a running one ended or a new one was
    /// queued.
    private var isDue = false
    /// The most responses that may run private layers at once. It is lowered when their KV caches
    /// run out of memory, until the queue is empty.
    private var privateSlotCount = Int.max

    /// The queued responses that wait for a running one to compute their prompts' common start.
    private var followers: [AnswerPlace: (leader: RunningAnswer, tokenCount: Int)] = [:]
    /// Fewer tokens are not worth waiting for.
    private static let leastCommonCount = 256

    /// The most background responses that may run. It drops as they give way to interactive ones.
    private var backgroundSlotCount = Limits.backgroundRequestCount
    /// The background responses that run or wait.
    private var background: Set<AnswerPlace> = []
    /// When more background responses may start.
    private(set) var readmissionTime = Instant.never

    /// The number of responses that run, or wait with someone waiting for them.
    var count: Int { running.count + waiting.count { !background.contains($0) } }
    var hasBackground: Bool { !background.isEmpty || readmissionTime != .never }

    /// Whether a request's responses fit in the queue, in which batches have places of their own. A
    /// customer gets places only while it holds fewer than remain free.
    func hasRoom(
        for count: Int, of request: RunningRequest,
        among requests: [ClientRequestID: RunningRequest]
    ) -> Bool {
        let same = waiting.filter { background.contains($0) == request.isBackground }
        let free = Limits.waitingAnswerCount - same.count
        guard count <= free, request.account != nil else { return count <= free }
        return same.count { requests[$0.request]?.client == request.client } < free
    }

    mutating func add(_ place: AnswerPlace, isBackground: Bool) {
        if isBackground { background.insert(place) }
        waiting.append(place)
        isDue = true
    }

    /// Starts queued responses up to the concurrency limit, those of the API clients with the
    /// fewest first. The last slots are reserved: a client gets one only while it holds fewer than
    /// are free.
    mutating func startWaiting(
        of requests: [ClientRequestID: RunningRequest], on loop: inout NodeLoop
    ) {
        let released = followers.filter { !$1.leader.isCaching(upTo: $1.tokenCount) }
        for place in released.keys { followers[place] = nil }
        guard isDue || !released.isEmpty else { return }
        isDue = false
        var underWay: [String: Int] = [:]
        for place in running.values {
            if let request = requests[place.request] { underWay[request.client, default: 0] += 1 }
        }
        var (counts, started) = (underWay, Set<AnswerPlace>())
        let turns = waiting.map { place in
            let client = requests[place.request]?.client ?? ""
            counts[client, default: 0] += 1
            return (
                place: place, rank: (background.contains(place) ? 1 : 0, counts[client, default: 0])
            )
        }
        var backgroundCount = running.values.count(where: background.contains)
        for (place, _) in turns.sorted(by: { $0.rank < $1.rank }) {
            guard let request = requests[place.request], followers[place] == nil else { continue }
            let answer = request.answers[place.answer]
            let count = underWay[request.client, default: 0]
            let free = Limits.entryRequestCount - (running.count - backgroundCount)
            guard !answer.generation.hasPrivateLayers || polled.count < privateSlotCount,
                request.isBackground
                    ? backgroundCount < backgroundSlotCount
                    : free > AnswerSettings.reservedSlotCount || count < free
            else { continue }
            if request.isBackground {
                // It sends no step until its chain is known to be free.
                (answer.generation.isHeld, backgroundCount) = (true, backgroundCount + 1)
            }
            // Nobody waits twice, or the timeouts of leaders that fail would add up.
            if released[place] == nil, !request.isBackground,
                loop.node.settings.allowsPrefixCache
            {
                followers[place] = leader(of: answer, among: requests)
                if followers[place] != nil { continue }
            }
            started.insert(place)
            answer.generation.begin(on: &loop)
            if let id = answer.generation.request { running[id] = place }
            if answer.generation.needsPolling { polled.append(place) }
            underWay[request.client] = count + 1
        }
        waiting.removeAll { started.contains($0) || requests[$0.request] == nil }
        if waiting.isEmpty { privateSlotCount = .max }
    }

    private func leader(of answer: RunningAnswer, among requests: [ClientRequestID: RunningRequest])
        -> (leader: RunningAnswer, tokenCount: Int)?
    {
        running.values.compactMap { requests[$0.request]?.answers[$0.answer] }
            .filter { $0.isCaching(upTo: .max) }
            .map {
                (leader: $0, tokenCount: answer.generation.commonTokenCount(with: $0.generation))
            }
            .filter { $0.leader.isCaching(upTo: $0.tokenCount - Self.leastCommonCount) }
            .max { $0.tokenCount < $1.tokenCount }
    }

    /// Follows a response to a new chain request, or to none.
    mutating func move(_ place: AnswerPlace, from old: RequestID, to new: RequestID?) {
        guard new != old else { return }
        running[old] = nil
        if let new { running[new] = place }
    }

    /// Puts a response whose private layers ran out of memory back at the head of the queue.
    mutating func suspend(_ place: AnswerPlace, releasing id: RequestID) {
        release(id)
        polled.removeAll { $0 == place }
        privateSlotCount = polled.count
        waiting.insert(place, at: 0)
    }

    /// Puts a background response that was in the way of an interactive one back in the queue.
    mutating func displace(_ place: AnswerPlace, releasing id: RequestID, at now: Instant) {
        end(place, releasing: id)
        backgroundSlotCount = running.values.count(where: background.contains)
        background.insert(place)
        waiting.insert(place, at: 0)
        readmissionTime = now + AnswerSettings.readmissionInterval
    }

    /// Lets more background responses look for free nodes, or all once no interactive one runs.
    mutating func readmitBackground(isAlone: Bool, at now: Instant) {
        guard readmissionTime <= now else { return }
        backgroundSlotCount = min(
            isAlone ? .max : 2 * backgroundSlotCount + 1, Limits.backgroundRequestCount)
        readmissionTime = isAlone ? .never : now + AnswerSettings.readmissionInterval
        isDue = true
    }

    mutating func end(_ place: AnswerPlace, releasing id: RequestID?) {
        background.remove(place)
        release(id)
        polled.removeAll { $0 == place }
        isDue = true
    }

    /// Forgets a request's responses. The caller releases their chain requests.
    mutating func remove(_ request: ClientRequestID) {
        waiting.removeAll { $0.request == request }
        followers = followers.filter { $0.key.request != request }
        background = background.filter { $0.request != request }
        polled.removeAll { $0.request == request }
        isDue = true
    }

    /// Frees the slot of a chain request that is being closed.
    mutating func release(_ id: RequestID?) { if let id { running[id] = nil } }
}
