/// Upper bounds for every table, queue and size that peers or files can fill, grouped by the module
/// that owns it. Each comment says what happens at the limit. Limits that peers never meet, such as
/// those on HTTP requests, are in their own module's `Limits+...` file. Values that a module
/// chooses for itself, such as intervals and timeouts, belong in its `...Settings` type.
public enum Limits {
    // MARK: datagrams and outgoing messages

    /// The UDP payload size that every path supports (RFC 9000 section 14). Larger datagrams are
    /// dropped.
    public static let datagramByteCount = 1_200
    /// The maximum number of datagrams that a node can send in response to one packet, timer or
    /// call. Sessions stop sending when this outgoing buffer is full.
    public static let outboxDatagramCount = 256
    /// The maximum number of messages that the protocol cores can queue in response to one packet,
    /// timer or call. Overflow is a bug and traps.
    public static let messageQueueCount = 8_192

    // MARK: identity

    /// The maximum size of a signed node record. Larger ones are rejected.
    public static let recordByteCount = 320
    /// The maximum number of network addresses that a node lists in its signed record.
    public static let recordAddressCount = 4
    /// The number of leading zero bits that a node ID's proof of work requires. This only slows
    /// down the creation of fake IDs: each takes 30 ms on one core.
    public static let puzzleBitCount = 16

    // MARK: models and shared wire types

    /// The maximum number of models that one node can hold layers of and announce by gossip.
    public static let modelsPerNode = 8
    /// The maximum number of layers in a model. More are rejected at import.
    public static let layerCount = 1_024
    /// The maximum length of a model's name in UTF-8 bytes.
    public static let modelNameByteCount = 64
    /// The maximum length in UTF-8 bytes of a repository that serves as a model's name.
    public static let modelOriginByteCount = 160
    /// The maximum size of a model's manifest. At 40 bytes per piece, this is enough for the
    /// largest allowed number of layers.
    public static let manifestByteCount = 128 * 1_024
    /// The size of a chunk, the unit in which model pieces are transferred and verified.
    public static let chunkByteCount = 256 * 1_024
    /// The number of bytes that a model import converts, hashes and writes at a time: a whole
    /// number of transfer chunks and of memory pages.
    public static let importBlockByteCount = 16 * chunkByteCount
    /// The number of threads that hash weights during a model import. Hashing takes twice as long
    /// as converting them.
    public static let importHashThreadCount = 3
    /// The maximum size of the signed state that a node gossips, enough for the layers of eight
    /// loaded models and eight being loaded.
    public static let stateByteCount = 896
    /// The highest load that a node's gossiped state may report, in tenths of a concurrent request.
    /// More is malformed.
    public static let demandTenths = 1 << 20
    /// The maximum size of a signed provider record, the DHT entry that says who holds a model's
    /// layers.
    public static let adByteCount = 640

    // MARK: sessions

    /// The maximum size of a message between peers. The sender rejects larger ones, and the
    /// receiver aborts their reassembly.
    public static let messageByteCount = 4 * 1_024 * 1_024

    /// The maximum number of sessions and handshakes per node. At the limit, the least recently
    /// used session with nothing to send is closed. If there is none, the new peer is rejected.
    public static let sessionCount = 1_024
    /// The maximum number of handshakes that were answered but not yet confirmed by the initiator.
    /// At the limit, one older than a second is evicted. If there is none, the new peer gets no
    /// reply and retries.
    public static let unconfirmedHandshakeCount = 256
    /// The maximum number of times per second that a node sends its record to peers that know only
    /// its address and ask for it before a handshake. Further inquiries are dropped.
    public static let introductionsPerSecond = 1_000
    /// The maximum number of source addresses whose handshake rate a node tracks under load. A new
    /// address replaces an existing one.
    public static let limiterCount = 1_024
    /// The maximum number of queued or unacknowledged bytes per peer. Beyond this, `send` returns
    /// `full`.
    public static let queuedByteCount = 16 * 1_024 * 1_024
    /// The maximum number of outgoing messages queued per peer and priority. Beyond this, `send`
    /// returns `full`.
    public static let queuedMessageCount = 4_096
    /// The maximum size of one peer's partly reassembled messages. Further fragments are not
    /// acknowledged.
    public static let reassemblyByteCount = 16 * 1_024 * 1_024
    /// The maximum size of all peers' partly reassembled messages. At the limit, the session with
    /// the most is closed, provided that it has more than the new fragment's sender would have.
    public static let reassemblyByteCountOfAll = 256 * 1_024 * 1_024
    /// The maximum number of partly reassembled messages per peer. Fragments of further ones are
    /// not acknowledged.
    public static let reassemblyCount = 256
    /// The maximum number of disjoint byte ranges in a partly reassembled message. A fragment that
    /// would add another is not acknowledged.
    public static let reassemblyIslandCount = 256
    /// The maximum size of a session's congestion window, in bytes.
    public static let congestionWindowByteCount = 4 * 1_024 * 1_024
    /// The maximum number of outstanding inquiries, which ask an address for its node's record
    /// before a handshake. Further ones are immediately reported as unanswered.
    public static let inquiryCount = 512
    /// The maximum number of circuits that a node relays for others, in total and per peer. At
    /// either limit, an idle one is evicted. If all are active, no more are opened.
    public static let relayedChannelCount = 32_768
    public static let relayedChannelsPerPeer = 256
    /// The maximum number of paths to peers through relays that a node remembers. The oldest is
    /// evicted.
    public static let relayedPathCount = 1_024

    // MARK: reachability

    /// The maximum number of home relays in a node record: the relays through which a node behind
    /// NAT can be reached.
    public static let anchorCount = 3
    /// The maximum number of candidate addresses for hole punching to a relayed peer.
    public static let directAddressCount = 8
    /// The number of peers that are asked in parallel to open a relay circuit to a node behind NAT.
    public static let channelHelperCount = 3
    /// The maximum number of peers in each table of relay circuit requests, both sent and received.
    /// The entry that expires first is evicted.
    public static let channelMarkCount = 256
    /// The rate limit for a peer's relay circuit requests: the burst, then the interval in
    /// milliseconds. Further requests are ignored.
    public static let channelBurst = 32
    public static let channelMilliseconds = 100
    /// The maximum number of peers' reports of this node's external address and port that are kept
    /// to determine its NAT type. The oldest is evicted.
    public static let mappingCount = 16

    // MARK: Kademlia

    /// The capacity of the two farthest buckets of the Kademlia routing table, and of each other
    /// bucket. A full bucket keeps its nodes, and new ones wait as replacements.
    public static let farBucketEntryCounts = [64, 32]
    public static let bucketEntryCount = 16
    /// The maximum number of replacement candidates per Kademlia bucket. More are dropped.
    public static let bucketReplacementCount = 10
    /// The maximum number of nodes from one /24 or /48, per Kademlia bucket and in the whole
    /// routing table. More are rejected.
    public static let bucketPrefixEntryCount = 2
    public static let tablePrefixEntryCount = 10
    /// The maximum number of log-distances in a DHT request, and of node records and provider
    /// records in a reply. A message with more is malformed.
    public static let findDistanceCount = 3
    public static let findRecordCount = 16
    public static let findAdCount = 10
    /// The maximum number of candidate nodes in a DHT lookup. Those farthest from the target are
    /// dropped.
    public static let lookupCandidateCount = 64
    /// A DHT lookup that starts with fewer candidate nodes than this also queries nodes that failed
    /// recently.
    public static let lookupSeedMinimum = 4
    /// The maximum number of requests in a DHT lookup. At the limit, the lookup ends with its
    /// results so far.
    public static let lookupRequestCount = 128
    /// The maximum number of concurrent DHT lookups. At the limit, the oldest one that no caller is
    /// waiting for ends with its results so far.
    public static let lookupCount = 32
    /// The maximum number of DHT topics under which a node publishes provider records at once. Once
    /// `waitingPublicationCount` more are queued, further ones are reported as stored nowhere.
    public static let publicationCount = 4
    /// The maximum number of DHT topics for which a node remembers the peers that store its
    /// provider record. The oldest is evicted.
    public static let replicaTopicCount = 64
    /// When a node joins the DHT, it fills the routing table buckets that have fewer entries than
    /// this, until it has queried `joinStrangerCount` new peers, each of which costs a handshake.
    /// The remaining buckets fill over time.
    public static let bareBucketEntryCount = 4
    public static let joinStrangerCount = 64
    public static let waitingPublicationCount = 512
    /// The size of each of the two generations of the DHT's cache of node records, which supplies
    /// candidates for lookups. Older records are dropped.
    public static let candidateRecordCount = 512
    /// The maximum number of connected peers that the DHT tracks. Requests from further peers are
    /// dropped.
    public static let kademliaPeerCount = 4_096
    /// The rate and burst limits on one peer's DHT requests. More are dropped.
    public static let kademliaRequestsPerSecond = 64
    public static let kademliaRequestBurst = 256
    /// The maximum number of provider records that a node stores for others in the DHT: in total,
    /// per topic and per publishing node. More are rejected.
    public static let storedAdCount = 1_000
    public static let storedAdsPerTopic = 128
    public static let storedAdsPerHolder = 128
    /// The maximum number of events that the DHT core can emit in response to one message, timer or
    /// call. Overflow is a bug and traps.
    public static let kademliaEventCount = 1_024
    /// The number of finished DHT lookups whose node density is kept to estimate the swarm's size.
    /// The oldest is dropped.
    public static let densitySampleCount = 64

    // MARK: gossip

    /// The maximum number of signed node states in one gossip message. Longer lists are split
    /// across messages.
    public static let gossipStatesPerMessage = 12
    /// The maximum number of node states in a peer's reply to a gossip request for all that it
    /// knows. A higher count is malformed.
    public static let gossipAnswerStateCount = 65_535
    /// The maximum number of node records in a gossip shuffle, in which peers exchange samples of
    /// the nodes they know. A message with more is malformed.
    public static let gossipShuffleRecordCount = 16
    /// The maximum number of node states that a gossip probe summarizes, or that a peer requests by
    /// ID. A message with more is malformed.
    public static let gossipDigestItemCount = 64
    /// The maximum number of hops that a gossip join or shuffle message is forwarded. A higher
    /// count is malformed.
    public static let gossipHopCount = 8
    /// The maximum number of verified node records that gossip caches. At the limit, one that is
    /// not in use is evicted.
    public static let gossipRecordCount = 512
    /// The maximum number of bootstrap peers that gossip keeps for when no other peer is left. At
    /// the limit, new ones are not added.
    public static let gossipContactCount = 16
    /// The maximum number of outstanding gossip requests for all node states that a peer knows, and
    /// their timeout. The completion of further requests is not reported.
    public static let gossipQuestionCount = 64
    public static let gossipQuestionTime = Interval.seconds(3)
    /// The maximum number of peers with their own rate limiter for gossip messages. The
    /// longest-idle one is evicted.
    public static let gossipLimiterCount = 256
    /// The burst and rate limits on one peer's gossip messages. More are dropped.
    public static let gossipMessageBurst = 256
    public static let gossipMessagesPerSecond = 64
    /// The minimum interval between gossip replies that send one peer all known node states.
    /// Earlier requests are ignored.
    public static let gossipAnswerMilliseconds = 500
    /// The burst and rate limits on forwarding gossip join requests. Further joins are served
    /// without a random walk.
    public static let gossipJoinBurst = 64
    public static let gossipJoinsPerSecond = 16
    /// The maximum number of peers that gossip remembers as having sent or received a given node
    /// state. At the limit, the first is forgotten and may be sent the state again.
    public static let gossipToldCount = 64
    /// The maximum size of each of gossip's tables of departed nodes, ignored peers, queried peers
    /// and indirect probes. The entry that expires first is evicted.
    public static let gossipMarkCount = 256
    /// The maximum number of gossip events queued for the node to handle. Overflow is a bug and
    /// traps.
    public static let gossipEventCount = 1_024

    // MARK: placement

    /// The maximum number of layer placement events queued for the node to handle. Overflow is a
    /// bug and traps.
    public static let placementEventCount = 256
    /// The maximum number of nodes that are tried as the holder of a model's first layers when all
    /// nodes' layer ranges are packed end to end. If none of these orders covers the model, no
    /// other is tried.
    public static let packingTryCount = 16

    // MARK: pieces

    /// The maximum number of chunks in a model piece, chosen so that the list of their digests fits
    /// in one message. Downloads of larger pieces fail immediately.
    public static let chunksPerPiece = 100_000
    /// The maximum number of outstanding requests for model chunks to one peer, and of disk reads
    /// for one peer. A peer that requests more is told that the node is busy.
    public static let requestsPerSource = 4
    /// The maximum number of outstanding requests for model chunks to all peers, which is 16 MiB in
    /// flight. More wait.
    public static let pieceRequestCount = 64
    /// The maximum number of outstanding disk reads of model chunks for all peers. Further
    /// requesters are told that the node is busy.
    public static let pieceReadCount = 256
    /// The maximum number of model pieces and of manifests that a node offers to peers. Further
    /// ones are not offered.
    public static let offeredPieceCount = 16_384
    public static let offeredManifestCount = 256
    /// The maximum number of model manifests that a node offers only because it overheard them from
    /// peers. The oldest is evicted.
    public static let heardManifestCount = 128
    /// The maximum number of model pieces being downloaded from peers. Further downloads fail
    /// immediately.
    public static let fetchCount = 2_048
    /// The maximum number of peers from which one model piece is downloaded, or that are asked for
    /// one manifest. More are ignored.
    public static let sourcesPerFetch = 64
    /// The maximum number of concurrent searches for model manifests. Further manifests are
    /// immediately reported as missing.
    public static let manifestQueryCount = 64
    /// The maximum number of peers that are banned for sending corrupt model data. The ban that
    /// expires first is evicted.
    public static let bannedSourceCount = 1_024
    /// The maximum number of events that the piece transfer core can emit in response to one
    /// message, timer or call. Overflow is a bug and traps.
    public static let pieceEventCount = 4_096

    // MARK: pipelines

    /// The maximum number of stages in a request's chain. Longer chains are never chosen.
    public static let chainStageCount = 64
    /// The maximum hidden size of a model: the number of floats per token in the residual stream.
    public static let hiddenSize = 1 << 16
    /// The maximum number of token positions in one request that pipeline messages can address.
    public static let positionCount = 1 << 20
    /// The maximum number of parts, 1 GiB in total, in which a migrating stage sends the state of
    /// its recurrent layers. They are sent as if they were KV cache positions after the last valid
    /// one.
    public static let statePartCount = 4_096
    public static let cachePartPosition = positionCount + statePartCount
    /// The maximum number of tokens in one step (forward pass) through a chain. Longer prompts are
    /// split into several steps.
    public static let rowsPerStep = 256
    /// The number of tokens per prefill step of a long prompt: few enough to fill the pipeline
    /// quickly, and enough to keep the stages busy.
    public static let promptStepRowCount = 32
    /// Prefill steps shrink toward the end of a prompt, because the last stage computes the last
    /// step alone. A step has `remaining / promptStepDivisor + promptStepAddedRowCount` tokens,
    /// rounded to a multiple of the tokens in one matmul kernel pass, until only
    /// `promptLastStepRowCount` remain.
    public static let promptStepDivisor = 10
    public static let promptStepAddedRowCount = 10
    public static let promptPassRowCount = 6
    /// Limits on the table in which a chain's first stage caches the token embeddings that a
    /// request has already sent: its size, the unit in which space is granted, and its slots.
    /// Beyond these, the entry resends repeated embeddings.
    public static let embeddingTableByteCount = 16 * 1_024 * 1_024
    public static let embeddingTableUnit = 512 * 1_024
    public static let embeddingSlotCount = 16_384
    public static let promptLastStepRowCount = 8
    /// The bytes allowed for the fields of a pipeline step message other than its activations.
    public static let stepHeaderByteCount = 1_024
    /// The maximum number of steps (forward passes) in one request.
    public static let stepIndex = 1 << 32
    /// The maximum number of a request's steps that are in flight.
    public static let stepsInFlight = 8
    /// The maximum number of a request's steps that are queued at a stage, which ends the request
    /// if it receives more. A failover resends completed steps along with those in flight.
    public static let stepsQueued = 4 * stepsInFlight
    /// The maximum number of closed requests for which an entry awaits the stages' receipts, the
    /// signed summaries of their work. Receipts for further ones are not awaited.
    public static let closingRequestCount = 512
    /// The maximum number of events that a pipeline core can emit in response to one message, timer
    /// or call. Overflow is a bug and traps.
    public static let pipelineEventCount = 8_192
    /// The maximum number of stages over a request's lifetime, including replacements. A request
    /// that needs more fails.
    public static let seatNumber = 1 << 20
    /// The maximum size of one request's activations that a node keeps for replay to a replacement
    /// stage. Beyond this, or beyond `bufferByteCount` for all requests, the oldest are dropped. If
    /// a replacement stage needs them, all positions are recomputed.
    public static let keptByteCount = 64 * 1_024 * 1_024
    /// The longest time for which a stage that announces its departure may offer to keep its KV
    /// cache for migration. A notice with a longer time is malformed.
    public static let migrationMilliseconds = 60_000
    /// The size of each part in which a migrating stage sends its KV cache (at least one position),
    /// and the number of parts in flight. Further parts wait until the successor has accepted some.
    public static let cachePartByteCount = 256 * 1_024
    public static let cachePartWindowCount = 4
    /// The maximum size of the latest output activations that a migrating stage passes to its
    /// successor. More are not sent, and if they are lost with the stage, all positions are
    /// recomputed.
    public static let migrationResultByteCount = 1_024 * 1_024
    /// The maximum number of requests that a node serves as a stage. At the limit, an idle request
    /// or one from the peer or network with the most is evicted. Otherwise the new request is
    /// rejected as busy and queues at its entry.
    public static let stageRequestCount = 512

    // MARK: the node

    /// The maximum number of effects (I/O requests) that a node can queue for its driver in
    /// response to one packet, timer or call. Overflow is a bug and traps.
    public static let nodeEffectCount = 4_096
    /// The maximum number of signed node records that a node caches for peers it has encountered.
    /// The oldest is evicted.
    public static let recordBookCount = 256
    /// The maximum number of peers whose observations of this node's external address are
    /// remembered, and how many must agree before it is announced.
    public static let addressVoteCount = 32
    public static let addressAgreementCount = 3
    /// The maximum number of peers' node records that are saved to disk, for rejoining the swarm at
    /// the next start.
    public static let seedCount = 64
    /// The maximum number of nodes that are remembered from DHT lookups as holding model layers.
    /// More are ignored until some expire.
    public static let adHolderCount = 512
    /// The maximum number of peers that a node tracks as suspected of having failed. More are not
    /// tracked.
    public static let suspicionCount = 64
    /// The number of holders after which a DHT search for a block of a model's layers stops. It is
    /// high because each may hold only one layer.
    public static let holderAdCount = 64
    /// The number of stages that a request may lose without completing a step in between, after
    /// which it fails.
    public static let repairCount = 64
    /// The maximum number of concurrent requests for which a node is the entry, apart from those of
    /// batches. Further ones fail immediately.
    public static let entryRequestCount = 64
    /// The same for the requests of all batches together.
    public static let backgroundRequestCount = 512
    /// The maximum number of bootstrap peers per node. The command line rejects more.
    public static let firstContactCount = 4_096
    /// The number of external NAT addresses that a node lists in its record: the newest and one
    /// earlier one.
    public static let outsideAddressCount = 2
    /// The maximum number of unreachable peers for which a node tracks a reconnection backoff. More
    /// are not tracked.
    public static let unreachablePeerCount = 512

    // MARK: runtime

    /// The bytes of a node's daily data limit that model piece transfers leave for other traffic.
    public static let pieceBudgetReserve = 1 << 20

    /// The maximum number of results from the compute and disk threads that are queued for the
    /// event loop. A node that falls further behind drops them, and the requests time out.
    public static let loopAnswerCount = 4_096
    /// The default memory limit for all KV caches together.
    public static let cacheByteCountDefault = 1 << 30
    /// How long the prefix cache keeps a finished request's KV cache pages for reuse by the same
    /// client, by default and at most, and how many pages it holds.
    public static let cacheKeepTimeDefault = Interval.seconds(600)
    public static let cacheKeepSecondsMaximum = 86_400
    public static let keptPageCount = 16_384
    /// The maximum number of clients, per model and layer range, for which a stage tracks pages in
    /// its prefix cache. At the limit the table is cleared, and clients resend activations that
    /// were still cached.
    public static let keptEntryCount = 1_024
    /// The maximum length of the name of a client's saved identity key (`--as`). Longer ones are
    /// rejected.
    public static let clientNameByteCount = 64
    /// The most tokens that a forward pass can have and still count as a short step: a decoding
    /// step, including its speculative draft tokens.
    public static let shortStepRowCount = 16
    /// The number of token-expert pairs that an MoE layer computes together in a decoding step.
    /// Longer steps compute as many pairs at a time as they have tokens.
    public static let expertRowCount = 128
    /// The maximum number of snapshots of recurrent layers' state that a stage keeps, so that later
    /// requests can reuse a prompt prefix.
    public static let keptStateCount = 32
    /// The number of token positions between the snapshots of recurrent layers' state that the
    /// prefix cache keeps.
    public static let keptStateInterval = 4_096
    /// The most tokens that the prefix cache can hold past a snapshot of recurrent layers' state
    /// before the next one: one snapshot interval, plus the step that crossed it. A request that
    /// diverges from the cached sequence between two snapshots recomputes these tokens.
    public static let lateRowCount = keptStateInterval + rowsPerStep
    /// The maximum number of layer groups for which a stage's batch scheduler records compute
    /// times. At the limit the table is cleared.
    public static let batchGroupCount = 64
    /// The initial capacity of a request's KV caches, in positions. Longer sequences get larger
    /// caches.
    public static let cachePositionCount = 32_768
    /// The maximum number of nodes whose round-trip time `bored health` measures, and the timeout
    /// for that.
    public static let healthReachCount = 64
    public static let healthReachTime = Interval.seconds(1)
    /// Limits of `bored health --all`: nodes counted, nodes queried at once, the timeout per node
    /// and the overall timeout.
    public static let surveyNodeCount = 4_096
    public static let surveyAskCount = 32
    public static let surveyAnswerTime = Interval.seconds(3)
    public static let surveyTime = Interval.seconds(60)
    /// How often the swarm survey of `bored health --all` asks relays again to connect it to a node
    /// that has not replied.
    public static let surveyDialInterval = Interval.milliseconds(750)

    /// The maximum number of UDP datagrams per system call. The rest wait in the kernel for the
    /// next call.
    public static let datagramBatchCount = 64
    /// The maximum number of UDP datagrams, or coalesced groups from one sender, received per
    /// system call.
    public static let datagramGroupCount = 16
    /// The requested size of a socket's send and receive buffers. The kernel drops packets beyond
    /// it.
    public static let socketBufferByteCount = 4 * 1_024 * 1_024
    /// The maximum number of IP addresses used for one host name or machine. The rest are ignored.
    public static let resolvedAddressCount = 64
    /// The maximum number of threads in a compute thread pool, including the calling thread.
    public static let poolThreadCount = 64
    /// The maximum number of kinds of parallel job for which a thread pool remembers the
    /// single-threaded run time. It exceeds the number of matmuls, attention and per-token loops in
    /// a layer. At the limit, a new kind replaces another.
    public static let poolAloneTimeCount = 64
    /// The maximum number of jobs queued for the thread that computes layers. More are rejected.
    public static let computeJobCount = 256
    /// The number of cleanup jobs that the compute thread accepts even when its queue is full,
    /// since each frees an accepted job's resources.
    public static let requiredJobCount = 1_024
    /// The maximum number of known peers that the data directory stores for a node's next start.
    /// Those at the front of the list are kept.
    public static let keptPeerCount = 64
    /// A disk is reported as full if its free space is below both this and 5% of its size.
    public static let scarceDiskByteCount: UInt64 = 1 << 30
    /// How far the system clock may be behind before `bored doctor` reports it as wrong.
    public static let clockToleranceMilliseconds: UInt64 = 300_000
    /// The number of peers for which a UDP socket remembers the local address that they sent to, so
    /// that it can reply from there. Up to twice this many are kept. For any other peer, the kernel
    /// chooses the reply's source address.
    public static let answerAddressCount = 2_048
    /// The maximum number of the machine's network interface addresses that are examined. The rest
    /// are ignored.
    public static let interfaceAddressCount = 1_024
    /// The maximum number of nodes that can share a disk through numbered data directories (`--data
    /// FOLDER-#`). Further ones are refused.
    public static let numberedFolderCount = 256
    /// The maximum number of bytes queued for each of standard output and standard error. Beyond
    /// this, log lines are dropped and the writer of a response blocks.
    public static let outputQueueByteCount = 1_048_576
    /// The maximum capacity of a request's KV caches, in positions. Longer prompts are rejected.
    /// Older nodes reject more than `cachePositionCount`, so more is requested only when a sequence
    /// needs it.
    public static let longCachePositionCount = 262_144

    // MARK: presence

    /// The maximum number of CPU time samples that idle detection keeps to measure load. At the
    /// limit, the second oldest is dropped.
    public static let loadSampleCount = 32
    /// The maximum number of bytes that idle detection reads from a sensor file in `/sys` or
    /// `/proc`.
    public static let sensorFileByteCount = 4_096
    /// The maximum length of a line of vehicle signals, such as speed or charge level, sent to a
    /// node for idle detection. A longer one is malformed and closes its connection.
    public static let signalLineByteCount = 4_096
    /// The number of bytes that idle detection reads from the end of a file of vehicle signals,
    /// such as speed or charge level.
    public static let signalFileByteCount = 65_536
    /// The maximum number of clients on a node's Unix control socket. More are refused.
    public static let signalClientCount = 16
    /// The maximum number of bytes that a client reads of a node's reply on its Unix control
    /// socket.
    public static let signalAnswerByteCount = 65_536

    // MARK: transformers

    /// The maximum width of any vector within a transformer layer: the feed-forward size, or all
    /// attention heads together. Larger models are rejected.
    public static let layerWidth = 1 << 18
    /// The maximum number of attention heads per layer. More are rejected.
    public static let headCount = 4_096
    /// The maximum dimension of an attention head. Larger ones are rejected.
    public static let headSize = 1_024
    /// The maximum kernel size of a layer's convolution over token positions. Larger ones are
    /// rejected.
    public static let convolutionRowCount = 16
    /// The maximum context length of a model. A model that claims more is rejected.
    public static let contextLength = 1 << 22
    /// The maximum size of a model piece. Larger ones are rejected at import and when a model's
    /// hyperparameters are decoded.
    public static let pieceByteCount = 1 << 36
    /// The maximum number of experts in an MoE feed-forward layer. More are rejected.
    public static let expertCount = 1_024
    /// The maximum size of a model's encoded hyperparameters (its shape) in a manifest. The longest
    /// form has two RoPE frequency divisors per pair of dimensions in an attention head.
    public static let shapeByteCount = 8 * 1_024
    /// The maximum size of a model's encoded tokenizer. Larger ones are rejected at import.
    public static let tokenizerByteCount = 64 * 1_024 * 1_024
    /// The maximum length of a stop string in bytes, and so of the generated text that is held back
    /// because it could be the start of one. Longer stop strings are rejected.
    public static let stopStringByteCount = 256
    /// The maximum number of top logprobs that a request can ask for per token. More are rejected.
    public static let likelihoodCount = 20
    /// The maximum number of logit biases per request. More are rejected.
    public static let logitBiasCount = 1_024
    /// The maximum number of sequence breakers of a DRY penalty. More are rejected.
    public static let sequenceBreakerCount = 64
    /// The maximum number of stop strings per request. More are rejected.
    public static let stopStringCount = 16
    /// While other requests are running, a stage admits a new one if the free KV cache memory
    /// covers either the request's maximum length or the total cache memory divided by this number.
    public static let cacheShareDivisor = 4
    /// The context length of a multi-token prediction (MTP) layer, which drafts tokens. Its context
    /// restarts when a sequence exceeds this.
    public static let mtpPositionCount = 4_096

    // MARK: checkpoints

    /// The maximum number of tensors in a model, across all its files. More are rejected.
    public static let checkpointTensorCount = 262_144
    /// The maximum number of metadata values in a model file, including array elements. More are
    /// rejected.
    public static let checkpointMetadataValueCount = 8_388_608
    /// The maximum length of a metadata key or tensor name in a model file. Longer ones are
    /// rejected.
    public static let checkpointNameByteCount = 1_024
    /// The maximum size of a safetensors file's JSON header. Larger ones are rejected.
    public static let safetensorsHeaderByteCount = 25_000_000
    /// The maximum nesting depth of JSON and of a model file's metadata. Deeper values are
    /// rejected.
    public static let nestingDepth = 64

    /// The maximum number of tokens in one input to an embedding model, even if the model accepts
    /// more. Longer inputs are truncated and the user is told.
    public static let encodedTokenCount = 8_192
    /// The maximum size of a text that a command reads from a file or standard input. Larger ones
    /// are rejected.
    public static let textFileByteCount = 64 * 1_024 * 1_024

    // MARK: tokenizers

    /// The maximum number of tokens in a vocabulary. Larger vocabularies are rejected.
    public static let vocabularyCount = 1_048_576
    /// The maximum size of a chat template. A larger one is dropped, leaving the model without a
    /// template.
    public static let chatTemplateByteCount = 131_072
    /// The maximum length to which a tokenizer's normalizer may expand `byteCount` bytes of text. A
    /// normalizer step that would exceed it is skipped. Unicode normalization forms expand text at
    /// most elevenfold.
    public static func normalizedByteCount(of byteCount: Int) -> Int {
        min(32 * byteCount + 256, 256 * 1_024 * 1_024)
    }

    // MARK: energy

    /// The highest plausible power reading, in watts: more than any CPU package draws. Higher
    /// readings are discarded.
    public static let packageWatts = 2_000.0
    /// The maximum number of CPU packages whose energy use is measured. Further ones are not
    /// counted.
    public static let packageCount = 64
}
