/// Upper bounds for every table, queue and size that peers or files can fill, grouped by the module
/// that owns it. Each comment says what happens at the limit. Values that a module chooses for
/// itself, such as intervals and timeouts, belong in its `...Settings` type.
public enum Limits {
    // MARK: datagrams and outgoing messages

    /// The UDP payload size that every path supports (RFC 9000 section 14). Larger datagrams are
    /// dropped.
    public static let datagramByteCount = 1_200
    /// Datagrams that one input can produce. Sessions stop sending when the outbox is full.
    public static let outboxDatagramCount = 256
    /// Messages that one input can produce. Overflow is a bug and traps.
    public static let messageQueueCount = 1_024

    // MARK: identity

    /// The size of a signed node record. Larger ones are rejected.
    public static let recordByteCount = 320
    /// Addresses in a record.
    public static let recordAddressCount = 4
    /// Leading zero bits in a node ID's proof of work. This is only a speed bump: 30 ms on one
    /// core.
    public static let puzzleBitCount = 16

    // MARK: models and shared wire types

    /// Models in one node's state.
    public static let modelsPerNode = 8
    /// Layers per model. More are rejected at import.
    public static let layerCount = 1_024
    /// The length of a model's name in UTF-8.
    public static let modelNameByteCount = 64
    /// The size of a manifest. At 40 bytes per piece, this is enough for `layerCount` layers.
    public static let manifestByteCount = 128 * 1_024
    /// The size of a chunk, the unit in which pieces are transferred and verified.
    public static let chunkByteCount = 256 * 1_024
    /// Bytes that an import converts, hashes and writes at a time: a whole number of chunks and of
    /// pages.
    public static let importBlockByteCount = 16 * chunkByteCount
    /// Hashing threads in an import. Hashing takes twice as long as conversion.
    public static let importHashThreadCount = 3
    /// The size of a signed node state, enough for eight held and eight pending models.
    public static let stateByteCount = 896
    /// The concurrent requests, in tenths, that a node state may report. More is malformed.
    public static let demandTenths = 1 << 20
    /// The size of a signed provider record.
    public static let adByteCount = 640

    // MARK: sessions

    /// The size of a message. The sender rejects larger ones, and the receiver aborts their
    /// reassembly.
    public static let messageByteCount = 4 * 1_024 * 1_024

    /// Sessions and handshakes per node. At the limit, the least recently used session with nothing
    /// to send is closed. If there is none, the new peer is rejected.
    public static let sessionCount = 1_024
    /// Handshakes that were answered but not yet confirmed by the initiator. At the limit, one
    /// older than a second is evicted. If there is none, the new peer gets no reply and retries.
    public static let unconfirmedHandshakeCount = 256
    /// Introductions sent per second. Further inquiries are dropped.
    public static let introductionsPerSecond = 1_000
    /// Addresses whose handshake rate is tracked under load. A new address replaces an existing
    /// one.
    public static let limiterCount = 1_024
    /// Queued or unacknowledged bytes per peer. Beyond this, `send` returns `full`.
    public static let queuedByteCount = 16 * 1_024 * 1_024
    /// Queued messages per peer and priority. Beyond this, `send` returns `full`.
    public static let queuedMessageCount = 4_096
    /// Bytes of incomplete messages per peer. Further fragments are not acknowledged.
    public static let reassemblyByteCount = 16 * 1_024 * 1_024
    /// Bytes of incomplete messages from all peers. At the limit, the session with the most is
    /// closed, provided that it has more than the sender would have.
    public static let reassemblyByteCountOfAll = 256 * 1_024 * 1_024
    /// Incomplete messages per peer. Fragments of further ones are not acknowledged.
    public static let reassemblyCount = 256
    /// Disjoint received ranges per message. A fragment that would add another is not acknowledged.
    public static let reassemblyIslandCount = 256
    /// The maximum congestion window.
    public static let congestionWindowByteCount = 4 * 1_024 * 1_024
    /// Inquiries in flight. Further ones end immediately as `silent`.
    public static let inquiryCount = 512
    /// Relay circuits that a node serves, in total and per peer. At either limit, the longest-idle
    /// one is evicted. If all are active, no more are opened.
    public static let relayedChannelCount = 1_024
    public static let relayedChannelsPerPeer = 128
    /// Relayed paths that a node remembers. The oldest is evicted.
    public static let relayedPathCount = 1_024

    // MARK: reachability

    /// Home relays listed in a node record.
    public static let anchorCount = 3
    /// Candidate addresses for hole punching to a relayed peer.
    public static let directAddressCount = 8
    /// Peers that are asked in parallel to open a relay circuit.
    public static let channelHelperCount = 3
    /// Entries in each table of relay circuit targets and requesters. The one that expires first is
    /// evicted.
    public static let channelMarkCount = 256
    /// The rate limit for a peer's relay circuit requests: the burst, then the interval in
    /// milliseconds. Further requests are ignored.
    public static let channelBurst = 32
    public static let channelMilliseconds = 100
    /// Peers whose observations of this node's ports are remembered. The oldest is evicted.
    public static let mappingCount = 16

    // MARK: Kademlia

    /// Nodes in each of the two farthest buckets, and in each of the others. A full bucket keeps
    /// its nodes, and new ones wait as replacements.
    public static let farBucketEntryCounts = [64, 32]
    public static let bucketEntryCount = 16
    /// Replacement candidates per bucket. More are dropped.
    public static let bucketReplacementCount = 10
    /// Nodes from one /24 or /48, per bucket and in the whole table. More are rejected.
    public static let bucketPrefixEntryCount = 2
    public static let tablePrefixEntryCount = 10
    /// Log-distances per request, and node records and provider records per reply. A message with
    /// more is malformed.
    public static let findDistanceCount = 3
    public static let findRecordCount = 16
    public static let findAdCount = 10
    /// Candidates per lookup. The farthest are dropped.
    public static let lookupCandidateCount = 64
    /// A lookup that starts with fewer candidates also queries nodes that failed recently.
    public static let lookupSeedMinimum = 4
    /// Requests per lookup. At the limit, the lookup ends with its results so far.
    public static let lookupRequestCount = 128
    /// Concurrent lookups. At the limit, the oldest one without a waiter ends with its results so
    /// far.
    public static let lookupCount = 32
    /// Topics being published at once. Once `waitingPublicationCount` more are queued, further ones
    /// are reported as stored nowhere.
    public static let publicationCount = 4
    /// Topics whose storing nodes are remembered. The oldest is evicted.
    public static let replicaTopicCount = 64
    /// When a node joins, it fills buckets with fewer entries than this, until it has queried
    /// `joinStrangerCount` new peers, each of which costs a handshake. The remaining buckets fill
    /// over time.
    public static let bareBucketEntryCount = 4
    public static let joinStrangerCount = 64
    public static let waitingPublicationCount = 512
    /// Unverified node records, kept in two generations of this size. Older ones are dropped.
    public static let candidateRecordCount = 512
    /// Sessions that the DHT tracks. Requests from further peers are dropped.
    public static let kademliaPeerCount = 4_096
    /// The rate and burst of one peer's requests. More are dropped.
    public static let kademliaRequestsPerSecond = 64
    public static let kademliaRequestBurst = 256
    /// Provider records stored for other nodes: in total, per topic and per holder. More are
    /// rejected.
    public static let storedAdCount = 1_000
    public static let storedAdsPerTopic = 128
    public static let storedAdsPerHolder = 128
    /// Events that one input can produce. Overflow is a bug and traps.
    public static let kademliaEventCount = 1_024
    /// Finished lookups whose node density is remembered. The oldest is dropped.
    public static let densitySampleCount = 64

    // MARK: gossip

    /// Signed states per message. Longer lists are split across messages.
    public static let gossipStatesPerMessage = 12
    /// Signed states in a complete reply. A higher count is malformed.
    public static let gossipAnswerStateCount = 65_535
    /// Records per shuffle. A message with more is malformed.
    public static let gossipShuffleRecordCount = 16
    /// Entries in a probe's digest, and IDs in a pull. A message with more is malformed.
    public static let gossipDigestItemCount = 64
    /// Hops that a join or shuffle is forwarded. A higher count is malformed.
    public static let gossipHopCount = 8
    /// Cached verified records. At the limit, one that is not in use is evicted.
    public static let gossipRecordCount = 512
    /// Bootstrap peers kept for when no other peer is left. At the limit, new ones are not added.
    public static let gossipContactCount = 16
    /// Outstanding requests for all of a peer's states, and their timeout. The completion of
    /// further requests is not reported.
    public static let gossipQuestionCount = 64
    public static let gossipQuestionTime = Interval.seconds(3)
    /// Peers with their own message rate limiter. The longest-idle one is evicted.
    public static let gossipLimiterCount = 256
    /// The burst and rate of one peer's messages. More are dropped.
    public static let gossipMessageBurst = 256
    public static let gossipMessagesPerSecond = 64
    /// The minimum interval between complete `askStates` replies to one peer. Earlier requests are
    /// ignored.
    public static let gossipAnswerMilliseconds = 500
    /// The burst and rate of forwarded joins. Further joins are served without a random walk.
    public static let gossipJoinBurst = 64
    public static let gossipJoinsPerSecond = 16
    /// Peers known to have a state because they sent or received it. At the limit, the first is
    /// forgotten and may be sent the state again.
    public static let gossipToldCount = 64
    /// Entries in each table of departed nodes, ignored peers, queried peers and indirect probes.
    /// The one that expires first is evicted.
    public static let gossipMarkCount = 256
    /// Undrained gossip events. Overflow is a bug and traps.
    public static let gossipEventCount = 1_024

    // MARK: placement

    /// Undrained placement events. Overflow is a bug and traps.
    public static let placementEventCount = 256
    /// Nodes tried in first position when layer ranges are packed end to end. If none of them fits,
    /// no other order is tried.
    public static let packingTryCount = 16

    // MARK: pieces

    /// Chunks per piece, chosen so that the digest list fits in one message. Larger pieces fail
    /// immediately.
    public static let chunksPerPiece = 100_000
    /// Outstanding requests per source, and outstanding reads per requester. A requester with more
    /// is told that the node is busy.
    public static let requestsPerSource = 4
    /// Outstanding requests in total, which is 16 MiB in flight. More wait.
    public static let pieceRequestCount = 64
    /// Outstanding reads in total. Further requesters are told that the node is busy.
    public static let pieceReadCount = 256
    /// Pieces and manifests that a node can offer. Further ones are not offered.
    public static let offeredPieceCount = 16_384
    public static let offeredManifestCount = 256
    /// Offered manifests that were only learned from peers. The oldest is evicted.
    public static let heardManifestCount = 128
    /// Pieces being fetched. Further fetches fail immediately.
    public static let fetchCount = 2_048
    /// Sources per piece, and peers queried per manifest. More are ignored.
    public static let sourcesPerFetch = 64
    /// Concurrent manifest queries. Further manifests are immediately reported as missing.
    public static let manifestQueryCount = 64
    /// Sources banned for sending bad data. The ban that expires first is evicted.
    public static let bannedSourceCount = 1_024
    /// Events that one input can produce. Overflow is a bug and traps.
    public static let pieceEventCount = 4_096

    // MARK: pipelines

    /// Stages per chain. Longer chains are never chosen.
    public static let chainStageCount = 64
    /// The hidden size: floats per position in the residual stream.
    public static let hiddenSize = 1 << 16
    /// Positions per request.
    public static let positionCount = 1 << 20
    /// Parts of recurrent state, 1 GiB in total. They are sent as if they were positions after the
    /// last valid one.
    public static let statePartCount = 4_096
    public static let cachePartPosition = positionCount + statePartCount
    /// Tokens per step. Longer prompts are split into several steps.
    public static let rowsPerStep = 256
    /// Tokens per step of a long prompt: few enough to fill the pipeline quickly, and enough to
    /// keep the stages busy.
    public static let promptStepRowCount = 32
    /// Steps shrink toward the end of a prompt, because the last stage computes the last step
    /// alone. A step has `remaining / promptStepDivisor + promptStepAddedRowCount` tokens, rounded
    /// to a multiple of one kernel pass, until only `promptLastStepRowCount` remain.
    public static let promptStepDivisor = 10
    public static let promptStepAddedRowCount = 10
    public static let promptPassRowCount = 6
    /// The first stage's table of embeddings that a request has already sent: its size, the unit in
    /// which space is granted, and its slots. Beyond these, the entry resends repeated embeddings.
    public static let embeddingTableByteCount = 16 * 1_024 * 1_024
    public static let embeddingTableUnit = 512 * 1_024
    public static let embeddingSlotCount = 16_384
    public static let promptLastStepRowCount = 8
    /// The size of a step's fields other than its activations.
    public static let stepHeaderByteCount = 1_024
    /// Steps per request.
    public static let stepIndex = 1 << 32
    /// Steps per request that are in flight or queued at a stage. The entry sends no more, and a
    /// stage that receives more ends the request.
    public static let stepsInFlight = 8
    /// Closed requests whose receipts are awaited. Receipts for further ones are not.
    public static let closingRequestCount = 64
    /// Events that one input can produce. Overflow is a bug and traps.
    public static let pipelineEventCount = 1_024
    /// Stages over a request's lifetime, including replacements. A request that needs more fails.
    public static let seatNumber = 1 << 20
    /// Activations per request that one end of a hop keeps for replay. Beyond this, or beyond
    /// `bufferByteCount` for all requests, the oldest are dropped. If a replacement stage needs
    /// them, all positions are recomputed.
    public static let keptByteCount = 64 * 1_024 * 1_024
    /// How long a leaving stage may keep its state. A notice with a longer time is malformed.
    public static let migrationMilliseconds = 60_000
    /// The size of a KV cache part during migration (at least one position), and the parts in
    /// flight. Further parts wait until the successor has accepted some.
    public static let cachePartByteCount = 256 * 1_024
    public static let cachePartWindowCount = 4
    /// A leaving stage's latest results that are passed to its successor. More are not sent, and if
    /// they are lost with the stage, all positions are recomputed.
    public static let migrationResultByteCount = 1_024 * 1_024
    /// Requests that a node serves as a stage. At the limit, an idle request or one from the party
    /// with the most is evicted. Otherwise the new request is rejected as busy and queues at its
    /// entry.
    public static let stageRequestCount = 512

    // MARK: the node

    /// Effects that one input can produce. Overflow is a bug and traps.
    public static let nodeEffectCount = 4_096
    /// Cached records of nodes that were encountered. The oldest is evicted.
    public static let recordBookCount = 256
    /// Peers whose observations of this node's address are remembered, and how many must agree.
    public static let addressVoteCount = 32
    public static let addressAgreementCount = 3
    /// Peer records saved to disk for the next start.
    public static let seedCount = 64
    /// Holders learned from the DHT. More are ignored until some expire.
    public static let adHolderCount = 512
    /// Nodes suspected of having failed. More are not tracked.
    public static let suspicionCount = 64
    /// Holders after which the search for a block of layers stops. Each may hold only one layer.
    public static let holderAdCount = 64
    /// Stage losses without a completed step in between, after which a request fails.
    public static let repairCount = 64
    /// Concurrent requests for which a node is the entry. Further ones fail immediately.
    public static let entryRequestCount = 64
    /// Bootstrap peers per node. The command line rejects more.
    public static let firstContactCount = 4_096
    /// External NAT addresses in a record: the newest and one earlier one.
    public static let outsideAddressCount = 2
    /// Unreachable peers that are in backoff. More are not tracked.
    public static let unreachablePeerCount = 512

    // MARK: runtime

    /// The part of the daily data limit that piece transfers leave for other traffic.
    public static let pieceBudgetReserve = 1 << 20

    /// Results from the compute and disk threads that are queued for the event loop. A node that
    /// falls further behind drops them, and the requests time out.
    public static let loopAnswerCount = 4_096
    /// The default memory limit for all KV caches together.
    public static let cacheByteCountDefault = 1 << 30
    /// How long the prefix cache keeps a finished request's pages for the same entry, by default
    /// and at most, and how many pages it holds.
    public static let cacheKeepTimeDefault = Interval.seconds(600)
    public static let cacheKeepSecondsMaximum = 86_400
    public static let keptPageCount = 16_384
    /// Entries, per model and layer range, for which a stage tracks cached pages. At the limit the
    /// table is cleared, and entries resend activations that were still cached.
    public static let keptEntryCount = 1_024
    /// The length of a client key's name (`--as`). Longer ones are rejected.
    public static let clientNameByteCount = 64
    /// The most tokens in a short step, which is a decoding step including its draft tokens.
    public static let shortStepRowCount = 16
    /// Token-expert pairs that are computed together in a short step. Longer steps compute as many
    /// pairs at a time as they have tokens.
    public static let expertRowCount = 128
    /// Snapshots of recurrent state that a stage keeps for later requests.
    public static let keptStateCount = 32
    /// Positions between snapshots of recurrent state.
    public static let keptStateInterval = 4_096
    /// The most cached positions before the next snapshot of recurrent state: one interval, plus
    /// the step that crossed it. A request that diverges from the cached sequence before the
    /// snapshot recomputes these positions.
    public static let lateRowCount = keptStateInterval + rowsPerStep
    /// Layer groups for which a stage records batch times. At the limit the table is cleared.
    public static let batchGroupCount = 64
    /// The initial capacity of a request's KV caches, in positions. Longer sequences get larger
    /// caches.
    public static let cachePositionCount = 32_768
    /// Nodes whose round-trip time `bored health` measures, and the timeout for that.
    public static let healthReachCount = 64
    public static let healthReachTime = Interval.seconds(1)
    /// Limits of `bored health --all`: nodes counted, nodes queried at once, the timeout per node
    /// and the overall timeout.
    public static let surveyNodeCount = 4_096
    public static let surveyAskCount = 32
    public static let surveyAnswerTime = Interval.seconds(3)
    public static let surveyTime = Interval.seconds(60)
    /// How often a survey asks relays again for a node that has not replied.
    public static let surveyDialInterval = Interval.milliseconds(750)

    /// Datagrams per system call. The rest wait in the kernel for the next call.
    public static let datagramBatchCount = 64
    /// Datagrams, or coalesced groups from one sender, received per system call.
    public static let datagramGroupCount = 16
    /// The requested size of a socket's send and receive buffers. The kernel drops packets beyond
    /// it.
    public static let socketBufferByteCount = 4 * 1_024 * 1_024
    /// Addresses used per host name or machine. The rest are ignored.
    public static let resolvedAddressCount = 64
    /// Threads in a pool, including the calling thread.
    public static let poolThreadCount = 64
    /// Job kinds for which a pool remembers the single-threaded time, more than a layer has
    /// matmuls, attention and row loops. At the limit, a new kind replaces another.
    public static let poolAloneTimeCount = 64
    /// Jobs queued for the compute thread. More are rejected.
    public static let computeJobCount = 256
    /// Cleanup jobs that are accepted beyond `computeJobCount`, since each frees an accepted job's
    /// resources.
    public static let requiredJobCount = 1_024
    /// Peers saved to disk for the next start, taken from the front of the list.
    public static let keptPeerCount = 64
    /// A disk is reported as full if its free space is below both this and 5% of its size.
    public static let scarceDiskByteCount: UInt64 = 1 << 30
    /// How far a clock may be behind before it is reported as wrong.
    public static let clockToleranceMilliseconds: UInt64 = 300_000
    /// Peers for which a socket remembers the local address that they used, up to twice this many.
    /// For any other peer, the kernel chooses the reply's source address.
    public static let answerAddressCount = 2_048
    /// Local interface addresses that are examined. The rest are ignored.
    public static let interfaceAddressCount = 1_024
    /// Nodes that can share a disk through `--data FOLDER-#`. Further ones are refused.
    public static let numberedFolderCount = 256
    /// Bytes queued for each of standard output and standard error. Beyond this, log lines are
    /// dropped and the writer of a response blocks.
    public static let outputQueueByteCount = 1_048_576
    /// The maximum capacity of a request's KV caches, in positions. Longer prompts are rejected.
    /// Older nodes reject more than `cachePositionCount`, so more is requested only when a sequence
    /// needs it.
    public static let longCachePositionCount = 262_144

    // MARK: presence

    /// CPU time samples that are kept. At the limit, the second oldest is dropped.
    public static let loadSampleCount = 32
    /// Bytes read from a file in `/sys` or `/proc`.
    public static let sensorFileByteCount = 4_096
    /// The length of a line of vehicle signals. A longer one is malformed and closes its
    /// connection.
    public static let signalLineByteCount = 4_096
    /// Bytes read from the end of a vehicle signals file.
    public static let signalFileByteCount = 65_536
    /// Clients on a node's Unix socket. More are refused.
    public static let signalClientCount = 16
    /// Bytes read from a node's reply on its Unix socket.
    public static let signalAnswerByteCount = 65_536

    // MARK: transformers

    /// Any width within a layer: the feed-forward size, or all heads together. Larger shapes are
    /// rejected.
    public static let layerWidth = 1 << 18
    /// Attention heads per layer. More are rejected.
    public static let headCount = 4_096
    /// The dimension of an attention head. Larger ones are rejected.
    public static let headSize = 1_024
    /// The kernel size of a convolution over positions. Larger ones are rejected.
    public static let convolutionRowCount = 16
    /// The context length. A shape that claims more is rejected.
    public static let contextLength = 1 << 22
    /// The size of a model piece. Larger ones are rejected at import and when a shape is decoded.
    public static let pieceByteCount = 1 << 36
    /// Experts per feed-forward layer. More are rejected.
    public static let expertCount = 1_024
    /// The size of an encoded model shape. The longest form has two RoPE divisors per pair in a
    /// head.
    public static let shapeByteCount = 8 * 1_024
    /// The size of an encoded tokenizer. Larger ones are rejected at import.
    public static let tokenizerByteCount = 64 * 1_024 * 1_024
    /// Output that could be the start of a stop string is held back up to this length.
    public static let stopStringByteCount = 256
    /// Top logprobs per token. More are rejected.
    public static let likelihoodCount = 20
    /// Logit biases per request. More are rejected.
    public static let logitBiasCount = 1_024
    /// Stop strings per request. More are rejected.
    public static let stopStringCount = 16
    /// While other requests are running, a new one is admitted if there is room either for its
    /// maximum length or for the cache memory divided by this.
    public static let cacheShareDivisor = 4
    /// The context length of an MTP layer. Its context restarts when a sequence exceeds this.
    public static let mtpPositionCount = 4_096

    // MARK: checkpoints

    /// Tensors per model, across all its files. More are rejected.
    public static let checkpointTensorCount = 262_144
    /// Metadata values per file, including array elements. More are rejected.
    public static let checkpointMetadataValueCount = 8_388_608
    /// The length of a metadata key or tensor name. Longer ones are rejected.
    public static let checkpointNameByteCount = 1_024
    /// The size of a safetensors file's JSON header. Larger ones are rejected.
    public static let safetensorsHeaderByteCount = 25_000_000
    /// The nesting depth of JSON and of metadata. Deeper values are rejected.
    public static let nestingDepth = 64

    /// Tokens per embedding input, even if the model accepts more. Longer inputs are truncated and
    /// the user is told.
    public static let encodedTokenCount = 8_192
    /// The size of a text that a command reads from a file or standard input. Larger ones are
    /// rejected.
    public static let textFileByteCount = 64 * 1_024 * 1_024

    // MARK: tokenizers

    /// Tokens in a vocabulary. Larger vocabularies are rejected.
    public static let vocabularyCount = 1_048_576
    /// The length of a token. Longer ones are rejected.
    public static let tokenByteCount = 4_096
    /// The length of a token that SentencePiece BPE or a `tekken.json` can produce by merging.
    /// Llama's longest has 48 bytes and Mistral's 76.
    public static let mergedTokenByteCount = 256
    /// The size of a tokenizer's replacement table, typically 240,000 bytes. Larger ones are
    /// rejected.
    public static let replacementTableByteCount = 1_048_576
    /// The size of a chat template. A larger one is dropped, leaving the model without a template.
    public static let chatTemplateByteCount = 131_072
    /// Named special-token strings available to a model's chat templates. A model with more gets
    /// only those of its special token IDs.
    public static let templateTextCount = 64
    /// The nesting depth of a chat template's syntax, its evaluation and its values. Deeper nesting
    /// is an error.
    public static let templateDepth = 250
    /// Operators, filters and member accesses in one template tag. More is an error.
    public static let templateOperatorCount = 4_000
    /// Steps per template rendering: about one per value, per 64 bytes of text and per 8 list
    /// elements. More is an error.
    public static let templateStepCount = 2_000_000
    /// The length of any string that a chat template builds. A longer one is an error.
    public static let templateOutputByteCount = 16_777_216
    /// Elements in a list that a chat template builds, and characters that it iterates over. More
    /// is an error.
    public static let templateElementCount = 1_000_000
    /// The maximum length after normalizing `byteCount` bytes. A step that would exceed it is
    /// skipped. Unicode normalization forms expand text at most elevenfold.
    public static func normalizedByteCount(of byteCount: Int) -> Int {
        min(32 * byteCount + 256, 256 * 1_024 * 1_024)
    }
    /// Normalizer steps per tokenizer, and likewise pre-tokenizer steps. More are rejected.
    public static let tokenizerStepCount = 16
    /// Steps per match of a pre-tokenizer pattern. At the limit, the remaining text becomes one
    /// word. `PatternBudget` limits all the matches in a text together.
    public static let patternMatchStepCount: UInt32 = 10_000_000
    /// Memory per match of a pre-tokenizer pattern, in KiB. At the limit, the remaining text
    /// becomes one word. A word of 100,000 letters takes 40,000 KiB if the pattern repeats a group.
    public static let patternMatchKibibytes: UInt32 = 262_144

    // MARK: energy

    /// More power than any CPU package draws. Higher readings are discarded.
    public static let packageWatts = 2_000.0
    /// CPU packages per machine. Further ones are not counted.
    public static let packageCount = 64
}
