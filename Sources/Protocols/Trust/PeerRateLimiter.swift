public import Primitives
public import Wire

/// Limits the CPU time and reply bytes that peers' requests may consume, per peer, per network and
/// overall. Requests over a limit are not answered.
public struct PeerRateLimiter: Sendable {
    /// The per-peer, per-network and overall rate limiters for one resource, CPU time or reply
    /// bytes. Usage is stored as the time needed to earn it back.
    private struct Resource: Sendable {
        let perSecond: (peer: Int, network: Int, all: Int)
        var peers = RateLimits<NodeID>(limit: Limits.accountCount)
        var networks = RateLimits<UInt64>(limit: Limits.accountCount)
        var allSpentUntil = Instant.origin

        func admits(_ party: Party, at now: Instant) -> Bool {
            let (debt, burst) = (networks.debt(of: party.network, at: now), Limits.accountBurst)
            // The second half of the overall budget is reserved for networks that have used little.
            let common = debt < burst / 16 ? burst : burst / 2
            return peers.debt(of: party.peer, at: now) < burst && debt < burst
                && allSpentUntil.since(now) < common
        }

        mutating func charge(_ amount: Int, to party: Party, at now: Instant) {
            let time = Interval.seconds(amount)
            peers.charge(time / perSecond.peer, to: party.peer, at: now)
            networks.charge(time / perSecond.network, to: party.network, at: now)
            allSpentUntil = max(allSpentUntil, now) + time / perSecond.all
        }
    }

    private var work = Resource(perSecond: Limits.workMicroseconds)
    private var answers = Resource(perSecond: Limits.answerByteCounts)

    public init() {}

    /// Whether a peer's message is within the rate limits and may be processed. If so, its CPU cost
    /// is charged to the sender.
    public mutating func admits(
        _ kind: MessageKind, byteCount: Int, from party: Party, at now: Instant
    ) -> Bool {
        guard let cost = kind.workMicroseconds(byteCount: byteCount) else { return true }
        guard work.admits(party, at: now), !kind.hasLongAnswer || answers.admits(party, at: now)
        else { return false }
        work.charge(cost, to: party, at: now)
        return true
    }

    /// Charges the size of a reply to the rate limits of the peer that requested it and of its
    /// network.
    public mutating func answered(
        _ kind: MessageKind, byteCount: Int, to party: Party, at now: Instant
    ) {
        if kind.hasLongAnswer { answers.charge(byteCount, to: party, at: now) }
    }
}

extension MessageKind {
    /// The estimated CPU time to process a peer's message, for rate limiting. Nil for replies, and
    /// for inference steps, which are already limited per admitted request.
    fileprivate func workMicroseconds(byteCount: Int) -> Int? {
        switch self {
        case .findNodes, .findAds, .askStates, .askManifest, .askChunkList, .askChunk, .askBlock,
            .layersWanted, .openChannel, .circleHello, .circleMembers, .serveModel, .modelPins,
            .keepPiece:
            30
        // These carry a signature about every 150 bytes, and each takes about 70 µs to verify.
        case .openStage, .relinkStage, .putAd, .join, .forwardJoin, .neighbor, .shuffle, .states,
            .channelOpened, .certificates:
            30 + byteCount / 2
        case .revocations, .policy: 100 + byteCount / 100
        case .claim, .voucher, .groupClaim, .askHelp: 100
        case .askVouchers, .eraseBlocks: 1_000
        case .askBlocks: 30 + byteCount / 100
        case .policyVersion, .askPolicy, .askStatus, .keepModel, .loadedRanges: 30
        case .askWorker, .askInventory, .askCapacity, .capacity, .holdLayers, .ownerLayers: 300
        case .inventories, .deleteModel, .setPause: 1_000 + byteCount / 100
        case .offerTask, .modelRecords: 30 + byteCount / 500
        case .askTask: 5
        case .fillBacklog: 30 + byteCount / 200
        case .askActivity, .activity, .dispute: 100
        // Only clients take these.
        case .askVerdicts, .verdicts, .askProof, .proofPart: 30
        // Only a household reads it, and a revocation must not be dropped.
        case .memberList: nil
        case .shareBlob: 30
        // A referral costs a signature and a handshake. The short form is a reply that a transfer
        // depends on.
        case .blobSource: byteCount > 64 ? 300 : nil
        case .nodes, .adStored, .ads, .neighborReply, .disconnect, .shuffleReply, .probe,
            .probeReply, .probeRequest, .leave, .manifest, .chunkList, .chunk, .pieceRefused,
            .stageOpened, .stageRefused, .step, .stepDone, .stepFailed, .closeStage, .stageReceipt,
            .cancel, .stageRelinked, .askStage, .stageStatus, .replay, .replayTaken, .hashedStep,
            .stageLeaving, .beginMigration, .cachePart, .cacheTaken, .endMigration, .rowsWanted,
            .askTestimony, .testimony, .packedStep, .hopReport, .keepAlive, .askKnock, .uplinkProbe,
            .pieceKept, .vouchers, .status, .workerStatus, .taskStatus, .taskDone, .closeTask,
            .askBlob, .blobPart, .sharesBlobs, .blobProgress, .rowsCached, .helpGranted,
            .helpDeclined, .tagRows, .prefixRestored, .blocksHeld, .blockPart, .generate,
            .generated, .halt, .backlogStatus:
            nil
        }
    }

    fileprivate var hasLongAnswer: Bool {
        self == .findNodes || self == .findAds || self == .askStates || self == .askManifest
            || self == .askPolicy || self == .askActivity
    }
}
