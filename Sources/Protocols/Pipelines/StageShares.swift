internal import Identity
public import Primitives

/// A request's slot among the limited number that a node serves. When slots or memory run short,
/// they are shared evenly between clients and their networks, and idle slots are reclaimed.
public struct Place: Sendable {
    public let party: Party
    let terms: StageTerms
    private let takenAt: Instant
    private var unusedAt: Instant

    public init(of party: Party, terms: StageTerms = StageTerms(), at now: Instant) {
        (self.party, self.terms) = (party, terms)
        takenAt = now
        unusedAt = now + Limits.unusedPlaceTimes.new
    }

    public var isBackground: Bool { terms.isBackground }

    /// Records that a request ran a step on this stage, which keeps it from being evicted as idle.
    public mutating func use(at now: Instant) { unusedAt = now + Limits.unusedPlaceTimes.begun }

    /// Picks the request that a full stage evicts for a newcomer: an idle request, the newest
    /// background one, or else the newest of a party that has more than the newcomer's would. A
    /// background request evicts only one that has been idle for minutes.
    public static func yielding(
        among places: [Place], to newcomer: Place, wanting: Int, at now: Instant
    ) -> Int? {
        guard !newcomer.isBackground else {
            return places.firstIndex { $0.unusedAt + PipelineSettings.backgroundWaitTime <= now }
        }
        if let unused = places.firstIndex(where: { $0.unusedAt <= now }) { return unused }
        let background = places.indices.filter { places[$0].isBackground }
        guard background.isEmpty else {
            return background.max { places[$0].takenAt < places[$1].takenAt }
        }
        let greedy = newcomer.party.greedier(among: places.map { ($0.party, 1) }, wanting: wanting)
        return places.indices.filter { places[$0].party == greedy }
            .max { places[$0].takenAt < places[$1].takenAt }
    }
}

extension StageServer {
    /// Whether this node is busier than an offer allows.
    func exceedsLoadLimit(of offer: StageOffer) -> Bool {
        guard let limit = offer.terms.loadLimit, !requests.contains(offer.request) else {
            return false
        }
        return requests.values.count { offer.terms.isBackground || !$0.place.isBackground } >= limit
    }

    /// Makes room on this node for one more request's stage, evicting another request if that is
    /// fair. The evicted request's entry queues it again.
    mutating func makePlace(
        for place: Place, at now: Instant, into outgoing: inout MessageQueue
    ) -> Bool {
        guard requests.count >= Limits.stageRequestCount else { return true }
        let places = requests.values.map(\.place)
        guard let index = Place.yielding(among: places, to: place, wanting: 1, at: now) else {
            return false
        }
        abort(requests.keys[index], reason: .memory, into: &outgoing)
        return true
    }

    /// The bytes that a first stage grants a request for caching token embeddings; nil for later
    /// stages, or if the entry does not support this. All grants share half of the step buffer
    /// limit and each gets at most a quarter of the remainder, so a grant never has to be revoked.
    func tableGrant(for offer: StageOffer) -> Int? {
        guard offer.previousSeat == 0, offer.entryRecord.isLinkAware, offer.request.entry != keys.id
        else { return nil }
        let left = requests.values.reduce(bufferByteLimit / 2) {
            $0 - ($1.unpacker.grantedByteCount ?? 0)
        }
        let unit = Limits.embeddingTableUnit
        return min(left / 4, Limits.embeddingTableByteCount) / unit * unit
    }

    /// Frees memory to queue `byteCount` more bytes for a request on this stage, by aborting
    /// requests. Returns false if request `id` itself was aborted.
    mutating func makeRoom(
        for byteCount: Int, of id: RequestID, into outgoing: inout MessageQueue
    ) -> Bool {
        while requests.values.reduce(byteCount, { $0 + $1.waitingByteCount }) > bufferByteLimit {
            guard let party = requests[id]?.place.party else { return false }
            let claims = requests.values.map { ($0.place.party, $0.waitingByteCount) }
            let greedy = party.greedier(among: claims, wanting: byteCount)
            let largest = claims.indices.filter { claims[$0].0 == greedy }
                .max { claims[$0].1 < claims[$1].1 }
            counters.stepsRefused += 1
            abort(largest.map { requests.keys[$0] } ?? id, reason: .memory, into: &outgoing)
        }
        return requests.contains(id)
    }
}

extension StageRequest {
    fileprivate var waitingByteCount: Int {
        waiting.values.reduce(handedByteCount + unpacker.earlyByteCount) { $0 + $1.rows.count }
            + waitingReplays.values.reduce(0) { $0 + $1.rows.count }
            + (migrationIn?.parts.values.reduce(0) { $0 + $1.count } ?? 0)
    }
}
