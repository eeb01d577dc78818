/// The type of a message inside a session: its first byte.
public enum MessageKind: UInt8, Sendable, CaseIterable {
    // Kademlia
    case findNodes = 0x10
    case nodes = 0x11
    case putAd = 0x12
    case adStored = 0x13
    case findAds = 0x14
    case ads = 0x15

    // Gossip
    case join = 0x20
    case forwardJoin = 0x21
    case neighbor = 0x22
    case neighborReply = 0x23
    case disconnect = 0x24
    case shuffle = 0x25
    case shuffleReply = 0x26
    case probe = 0x27
    case probeReply = 0x28
    case probeRequest = 0x29
    case states = 0x2A
    case askStates = 0x2B
    case leave = 0x2C

    // Pieces
    case askManifest = 0x30
    case manifest = 0x31
    case askChunkList = 0x32
    case chunkList = 0x33
    case askChunk = 0x34
    case chunk = 0x35
    case pieceRefused = 0x36

    // Pipelines
    case openStage = 0x40
    case stageOpened = 0x41
    case stageRefused = 0x42
    case step = 0x43
    case stepDone = 0x44
    case stepFailed = 0x45
    case closeStage = 0x46
    case stageReceipt = 0x47
    case cancel = 0x48
    case relinkStage = 0x49
    case stageRelinked = 0x4A
    case askStage = 0x4B
    case stageStatus = 0x4C
    case replay = 0x4D
    case replayTaken = 0x4E
    case hashedStep = 0x4F
    case stageLeaving = 0x50
    case beginMigration = 0x51
    case cachePart = 0x52
    case cacheTaken = 0x53
    case endMigration = 0x54
    case layersWanted = 0x55
    case rowsWanted = 0x56
    case askTestimony = 0x57
    case testimony = 0x58
    case packedStep = 0x59
    case hopReport = 0x5A
    case rowsCached = 0x5B
    case tagRows = 0x5C
    case prefixRestored = 0x5D
    case askActivity = 0x5E
    case activity = 0x5F
    case generate = 0xE0
    case generated = 0xE1
    case halt = 0xE2

    // Reachability
    case openChannel = 0x60
    case channelOpened = 0x61
    case keepAlive = 0x62
    case revocations = 0x63
    case askKnock = 0x64
    case certificates = 0x65
    case memberList = 0x66
    case uplinkProbe = 0x6F

    // Circle
    case circleHello = 0x70
    case circleMembers = 0x71
    case serveModel = 0x72
    case modelPins = 0x73
    case keepPiece = 0x74
    case pieceKept = 0x75
    case askInventory = 0x76
    case inventories = 0x77
    case deleteModel = 0x78
    case setPause = 0x79
    case askCapacity = 0x7A
    case capacity = 0x7B
    case holdLayers = 0x7C
    case ownerLayers = 0x7D
    case keepModel = 0x7E
    case modelRecords = 0x7F
    case loadedRanges = 0xD0

    // Accounting
    case claim = 0x80
    case voucher = 0x81
    case groupClaim = 0x82

    // Collection
    case askVouchers = 0x88
    case vouchers = 0x89

    // Verdicts
    case askVerdicts = 0x8A
    case verdicts = 0x8B
    case askProof = 0x8C
    case proofPart = 0x8D

    // Policies
    case policyVersion = 0x90
    case askPolicy = 0x91
    case policy = 0x92
    case askStatus = 0x93
    case status = 0x94

    // Tasks
    case askWorker = 0xA0
    case workerStatus = 0xA1
    case offerTask = 0xA2
    case askTask = 0xA3
    case taskStatus = 0xA4
    case taskDone = 0xA5
    case closeTask = 0xA6
    case askBlob = 0xA7
    case blobPart = 0xA8
    case sharesBlobs = 0xA9
    case blobSource = 0xAA
    case shareBlob = 0xAB
    case blobProgress = 0xAC
    case fillBacklog = 0xAD
    case backlogStatus = 0xAE
    case dispute = 0xAF

    // Tensor parallelism
    case askHelp = 0xB0
    case helpGranted = 0xB1
    case helpDeclined = 0xB2

    // Cache blocks
    case askBlocks = 0xC0
    case blocksHeld = 0xC1
    case askBlock = 0xC2
    case blockPart = 0xC3
    case eraseBlocks = 0xC4

    /// The protocol modules to which a node dispatches incoming messages.
    public enum Module: Sendable {
        case kademlia, gossip, pieces, pipelines, reachability, circle
        case accounting, collection, verdicts, policies, tasks, groups, blocks
    }

    /// The protocol that handles this kind of message.
    public var module: Module {
        switch self {
        case .findNodes, .nodes, .putAd, .adStored, .findAds, .ads:
            .kademlia
        case .join, .forwardJoin, .neighbor, .neighborReply, .disconnect, .shuffle, .shuffleReply,
            .probe, .probeReply, .probeRequest, .states, .askStates, .leave:
            .gossip
        case .askManifest, .manifest, .askChunkList, .chunkList, .askChunk, .chunk, .pieceRefused:
            .pieces
        case .openStage, .stageOpened, .stageRefused, .step, .stepDone, .stepFailed, .closeStage,
            .stageReceipt, .cancel, .relinkStage, .stageRelinked, .askStage, .stageStatus, .replay,
            .replayTaken, .hashedStep, .stageLeaving, .beginMigration, .cachePart, .cacheTaken,
            .endMigration, .layersWanted, .rowsWanted, .askTestimony, .testimony, .packedStep,
            .hopReport, .rowsCached, .tagRows, .prefixRestored, .askActivity, .activity, .generate,
            .generated, .halt:
            .pipelines
        case .openChannel, .channelOpened, .keepAlive, .revocations, .askKnock, .uplinkProbe,
            .certificates, .memberList:
            .reachability
        case .circleHello, .circleMembers, .serveModel, .modelPins, .keepPiece, .pieceKept,
            .askInventory, .inventories, .deleteModel, .setPause, .askCapacity, .capacity,
            .holdLayers, .ownerLayers, .keepModel, .modelRecords, .loadedRanges:
            .circle
        case .claim, .voucher, .groupClaim: .accounting
        case .askVouchers, .vouchers: .collection
        case .askVerdicts, .verdicts, .askProof, .proofPart: .verdicts
        case .policyVersion, .askPolicy, .policy, .askStatus, .status: .policies
        case .askWorker, .workerStatus, .offerTask, .askTask, .taskStatus, .taskDone, .closeTask,
            .askBlob, .blobPart, .sharesBlobs, .blobSource, .shareBlob, .blobProgress,
            .fillBacklog, .backlogStatus, .dispute:
            .tasks
        case .askHelp, .helpGranted, .helpDeclined: .groups
        case .askBlocks, .blocksHeld, .askBlock, .blockPart, .eraseBlocks: .blocks
        }
    }
}
