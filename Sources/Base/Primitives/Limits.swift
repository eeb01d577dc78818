/// What others can make grow, and how far: every table, queue and size of a node that peers or
/// files fill, by the part that keeps it. What happens at a limit is said with it. What a module
/// chooses by itself, such as its intervals and timeouts, stands in its `...Settings`.
public enum Limits {
    // MARK: datagrams and outgoing

    /// UDP payload: what every path carries (RFC 9000 section 14). Longer ones are dropped.
    public static let datagramByteCount = 1_200
    /// Datagrams that one input can leave behind; sessions stop pumping when it is full.
    public static let outboxDatagramCount = 256
    /// Messages that one input can leave behind; overflowing is our fault and traps.
    public static let messageQueueCount = 1_024

    // MARK: identity

    /// A signed node record. Larger ones are refused.
    public static let recordByteCount = 320
    /// Addresses in a record.
    public static let recordAddressCount = 4
    /// Leading zero bits of the work behind a node id: a speed bump, 30 ms of one core.
    public static let puzzleBitCount = 16

    // MARK: vocabulary

    /// Models in one node's state.
    public static let modelsPerNode = 8
    /// Layers of one model; more are refused at import.
    public static let layerCount = 1_024
    /// A model's name, in UTF-8 bytes.
    public static let modelNameByteCount = 64
    /// A manifest. At 40 bytes a piece this allows every layer count above.
    public static let manifestByteCount = 128 * 1_024
    /// A chunk of a piece: the unit of transfer and of checking.
    public static let chunkByteCount = 256 * 1_024
    /// What an import makes, hashes and writes at a time: whole chunks, and whole pages.
    public static let importBlockByteCount = 16 * chunkByteCount
    /// Threads that hash what an import makes: that takes twice as long as making it.
    public static let importHashThreadCount = 3
    /// A signed state of a node: eight models held and eight pending fit.
    public static let stateByteCount = 896
    /// Requests served at once, in tenths, that a state may claim; more is malformed.
    public static let demandTenths = 1 << 20
    /// A signed ad.
    public static let adByteCount = 640

    // MARK: sessions

    /// One message; longer ones are refused by the sender and end a reassembly at the receiver.
    public static let messageByteCount = 4 * 1_024 * 1_024

    /// Sessions and handshakes of a node. At the limit the least recently used session with
    /// nothing to send is closed; where there is none the newcomer is refused.
    public static let sessionCount = 1_024
    /// Handshakes answered and not yet confirmed by the initiator. At the limit one older than a
    /// second gives way; where there is none the newcomer is not answered, and tries again.
    public static let unconfirmedHandshakeCount = 256
    /// Introductions in a second; inquiries above it are dropped.
    public static let introductionsPerSecond = 1_000
    /// Addresses whose handshake rate is watched under load; a newcomer takes another's place.
    public static let limiterCount = 1_024
    /// Bytes waiting or unacknowledged towards one peer; above it `send` says `full`.
    public static let queuedByteCount = 16 * 1_024 * 1_024
    /// Messages of one priority waiting towards one peer; above it `send` says `full`.
    public static let queuedMessageCount = 4_096
    /// Bytes of unfinished messages from one peer; fragments of more are not acknowledged.
    public static let reassemblyByteCount = 16 * 1_024 * 1_024
    /// The same for all peers together. At the limit the session with most of them is closed, where
    /// it has more than the newcomer would have.
    public static let reassemblyByteCountOfAll = 256 * 1_024 * 1_024
    /// Unfinished messages from one peer; fragments of more are not acknowledged.
    public static let reassemblyCount = 256
    /// Parts of one message that came apart from each other; a fragment that would be one more is
    /// not acknowledged.
    public static let reassemblyIslandCount = 256
    /// A congestion window stops growing here.
    public static let congestionWindowByteCount = 4 * 1_024 * 1_024
    /// Inquiries under way; more answer `silent` at once.
    public static let inquiryCount = 512
    /// Channels that a node relays for others, in all and for one peer. At a limit the one that was
    /// silent longest gives way; where all are in use, no more are opened.
    public static let relayedChannelCount = 1_024
    public static let relayedChannelsPerPeer = 128
    /// Paths through relays that a node knows; the oldest is forgotten.
    public static let relayedPathCount = 1_024

    // MARK: reachability

    /// Anchors in a record: nodes that open channels to its owner.
    public static let anchorCount = 3
    /// Addresses at which a relayed peer is looked for.
    public static let directAddressCount = 8
    /// Peers asked at once for a channel to another one.
    public static let channelHelperCount = 3
    /// Peers for whom a channel is wanted, or who ask for channels, each; the one that ends first
    /// makes room.
    public static let channelMarkCount = 256
    /// Channels that a peer may ask for at once, and one each so many milliseconds after; more are
    /// not answered.
    public static let channelBurst = 32
    public static let channelMilliseconds = 100
    /// Peers whose view of this node's ports is remembered; the oldest is forgotten.
    public static let mappingCount = 16

    // MARK: Kademlia

    /// Nodes in the two farthest buckets, then in each of the others; a full bucket keeps its
    /// nodes, and newcomers wait as replacements.
    public static let farBucketEntryCounts = [64, 32]
    public static let bucketEntryCount = 16
    /// Nodes that wait for a place in one bucket; more are not kept.
    public static let bucketReplacementCount = 10
    /// Nodes of one /24 or /48 in a bucket and in the table; more are refused.
    public static let bucketPrefixEntryCount = 2
    public static let tablePrefixEntryCount = 10
    /// Log-distances in one request, records and ads in one reply; one with more is malformed.
    public static let findDistanceCount = 3
    public static let findRecordCount = 16
    public static let findAdCount = 10
    /// Candidates of one lookup; the farthest are forgotten.
    public static let lookupCandidateCount = 64
    /// Fewer to begin with, and a lookup also asks nodes that failed a moment ago.
    public static let lookupSeedMinimum = 4
    /// Requests of one lookup; it ends with what it has.
    public static let lookupRequestCount = 128
    /// Lookups under way; the oldest that nobody waits for ends with what it has.
    public static let lookupCount = 32
    /// Topics being published at once, and waiting to be; more are reported as stored nowhere.
    public static let publicationCount = 4
    /// Topics whose storing nodes are remembered; the oldest entry is forgotten.
    public static let replicaTopicCount = 64
    /// A bucket of fewer nodes is filled when the node joins, until so many strangers were asked
    /// for it, each of whom cost a handshake. Later buckets fill by themselves.
    public static let bareBucketEntryCount = 4
    public static let joinStrangerCount = 64
    public static let waitingPublicationCount = 512
    /// Records known but unproven; older ones are forgotten, in two generations of this size.
    public static let candidateRecordCount = 512
    /// Sessions that the DHT knows of; the requests of more are dropped.
    public static let kademliaPeerCount = 4_096
    /// Requests of one peer a second, and at once; more are dropped.
    public static let kademliaRequestsPerSecond = 64
    public static let kademliaRequestBurst = 256
    /// Ads kept for others: in all, under one topic, of one holder; more are refused.
    public static let storedAdCount = 1_000
    public static let storedAdsPerTopic = 128
    public static let storedAdsPerHolder = 128
    /// Events one input can leave behind; overflowing is our fault and traps.
    public static let kademliaEventCount = 1_024
    /// Finished lookups whose density is remembered; the oldest is forgotten.
    public static let densitySampleCount = 64

    // MARK: gossip

    /// Signed states in one message; longer lists are cut into several messages.
    public static let gossipStatesPerMessage = 12
    /// Signed states of one whole answer; a higher count is malformed.
    public static let gossipAnswerStateCount = 65_535
    /// Records in one shuffle; more make the message malformed.
    public static let gossipShuffleRecordCount = 16
    /// Entries of one probe's digest, and ids of one pull; more make the message malformed.
    public static let gossipDigestItemCount = 64
    /// Times that a join or a shuffle is handed on; a higher count is malformed.
    public static let gossipHopCount = 8
    /// Verified records kept; at the limit one that nothing else needs makes room.
    public static let gossipRecordCount = 512
    /// First contacts kept for when no other peer is left; at the limit the newest is not kept.
    public static let gossipContactCount = 16
    /// Peers asked for every state they know whose answers are waited for, and how long each is;
    /// the end of another's answer is not told.
    public static let gossipQuestionCount = 64
    public static let gossipQuestionTime = Interval.seconds(3)
    /// Peers with a message rate limit of their own; at the limit the one longest silent is
    /// forgotten.
    public static let gossipLimiterCount = 256
    /// Messages that a peer may send at once, and in each second after; more are dropped.
    public static let gossipMessageBurst = 256
    public static let gossipMessagesPerSecond = 64
    /// Complete answers to `askStates` for one peer: one each this many milliseconds, else none.
    public static let gossipAnswerMilliseconds = 500
    /// Joins handed on at once, and in each second after; the others are served without a walk.
    public static let gossipJoinBurst = 64
    public static let gossipJoinsPerSecond = 16
    /// Peers known to have a state, because they sent or got it; at the limit the first is
    /// forgotten and may get the state again.
    public static let gossipToldCount = 64
    /// Owners known to have left, peers ignored, peers asked, probes relayed for others, each; at
    /// the limit the one that ends first makes room.
    public static let gossipMarkCount = 256
    /// Events not yet drained; overflowing is our fault and traps.
    public static let gossipEventCount = 1_024

    // MARK: placement

    /// Placement events not yet drained; overflowing is our fault and traps.
    public static let placementEventCount = 256
    /// Nodes that are tried as the first one when windows are laid end to end; where there are
    /// more, and none of these fits, another order is not looked for.
    public static let packingTryCount = 16

    // MARK: pieces

    /// Chunks of one piece: its list fits one message. Larger pieces fail at once.
    public static let chunksPerPiece = 100_000
    /// Requests outstanding at one source, and reads outstanding for one asker; an asker that has
    /// more is refused as busy.
    public static let requestsPerSource = 4
    /// Requests outstanding in all: 16 MiB on their way here. More wait.
    public static let pieceRequestCount = 64
    /// Reads outstanding in all; askers beyond are refused as busy.
    public static let pieceReadCount = 256
    /// Pieces and manifests that can be offered; more are not.
    public static let offeredPieceCount = 16_384
    public static let offeredManifestCount = 256
    /// Of these, manifests that were only heard of; the one that came first makes room.
    public static let heardManifestCount = 128
    /// Pieces being fetched; more fail at once.
    public static let fetchCount = 2_048
    /// Sources of one piece, and peers asked for one manifest; more are ignored.
    public static let sourcesPerFetch = 64
    /// Manifests looked for at once; more are missing at once.
    public static let manifestQueryCount = 64
    /// Sources remembered as liars; the ban that ends first is forgotten.
    public static let bannedSourceCount = 1_024
    /// Events one input can leave behind; overflowing is our fault and traps.
    public static let pieceEventCount = 4_096

    // MARK: pipelines

    /// Stages of one chain; a longer one is not chosen.
    public static let chainStageCount = 64
    /// Floats in one position of the residual stream.
    public static let hiddenSize = 1 << 16
    /// Positions of one request.
    public static let positionCount = 1 << 20
    /// States of recurrent layers are sent as if they were positions behind the last possible one:
    /// at most so many parts, 1 GiB.
    public static let statePartCount = 4_096
    public static let cachePartPosition = positionCount + statePartCount
    /// Rows of one step; longer prompts go in several steps.
    public static let rowsPerStep = 256
    /// Rows of a long prompt's steps: few, so that soon all stages work, enough to keep them busy.
    public static let promptStepRowCount = 32
    /// Towards the end its steps have this part of the rows that are left and so many more, a
    /// multiple of what kernels do in one pass, until so few are left: the last stage alone
    /// computes the last step.
    public static let promptStepDivisor = 10
    public static let promptStepAddedRowCount = 10
    public static let promptPassRowCount = 6
    /// A first stage's table of the embeddings that one request has sent: its bytes, the unit in
    /// which they are granted, and its slots. Beyond them the entry sends repeated rows again.
    public static let embeddingTableByteCount = 16 * 1_024 * 1_024
    public static let embeddingTableUnit = 512 * 1_024
    public static let embeddingSlotCount = 16_384
    public static let promptLastStepRowCount = 8
    /// A step's fields beside its rows, at most.
    public static let stepHeaderByteCount = 1_024
    /// Steps of one request.
    public static let stepIndex = 1 << 32
    /// Steps of one request under way or waiting at a stage; the entry sends no more, a stage that
    /// gets more ends the request.
    public static let stepsInFlight = 8
    /// Closed requests whose receipts are awaited; the receipts of more are not.
    public static let closingRequestCount = 64
    /// Events one input can leave behind; overflowing is our fault and traps.
    public static let pipelineEventCount = 1_024
    /// Stages of one request over its whole life, replacements included. A request that needs more
    /// fails.
    public static let seatNumber = 1 << 20
    /// Bytes of rows that one end of a hop keeps of a request, to send them again. Beyond it, and
    /// beyond `bufferByteCount` for all requests, the oldest rows are forgotten; where a
    /// replacement needs them, all positions are run again.
    public static let keptByteCount = 64 * 1_024 * 1_024
    /// How long a leaving stage may keep what it has; a longer word is malformed.
    public static let migrationMilliseconds = 60_000
    /// Bytes of one part of a KV cache on its way to a stage's successor (one position at least),
    /// and parts under way; more wait until some were taken.
    public static let cachePartByteCount = 256 * 1_024
    public static let cachePartWindowCount = 4
    /// Bytes of a leaving stage's last results that go to its successor; more are not sent, and if
    /// they are lost with it every position runs again.
    public static let migrationResultByteCount = 1_024 * 1_024
    /// Requests a node serves as a stage. At the limit an unused one gives way, or one of the party
    /// that has most; else the newcomer is refused as busy, and waits in line at its entry.
    public static let stageRequestCount = 512

    // MARK: the node

    /// Effects one input can leave behind; overflowing is our fault and traps.
    public static let nodeEffectCount = 4_096
    /// Records of nodes met on the way; the oldest makes room.
    public static let recordBookCount = 256
    /// Peers whose view of this node's address is remembered, and how many must agree on one.
    public static let addressVoteCount = 32
    public static let addressAgreementCount = 3
    /// Records of peers that are kept on disk for the next start.
    public static let seedCount = 64
    /// Holders named by the DHT that are remembered; more are ignored until some expire.
    public static let adHolderCount = 512
    /// Nodes that are suspected to be gone; more are not remembered.
    public static let suspicionCount = 64
    /// Holders at which the search for a block of layers ends: each may hold only one layer.
    public static let holderAdCount = 64
    /// Losses of stages without a step between them, after which a request fails.
    public static let repairCount = 64
    /// Requests one node serves at once as their entry; more end at once.
    public static let entryRequestCount = 64
    /// First contacts of a node; the command line refuses more.
    public static let firstContactCount = 4_096
    /// Addresses outside of a router that a record names: the newest, and one from before.
    public static let outsideAddressCount = 2
    /// Peers that could not be reached and rest; more are not remembered.
    public static let unreachablePeerCount = 512

    // MARK: runtime

    /// Bytes of the daily limit that pieces of models leave for everything else.
    public static let pieceBudgetReserve = 1 << 20

    /// Answers of the compute and disk threads that wait for the loop. A node that is so far
    /// behind loses them, and requests end by their deadlines.
    public static let loopAnswerCount = 4_096
    /// What all KV caches together may take where the owner says nothing.
    public static let cacheByteCountDefault = 1 << 30
    /// How long the pages of an ended request are kept for the next one of the same entry: by
    /// default, and at most; and how many pages.
    public static let cacheKeepTimeDefault = Interval.seconds(600)
    public static let cacheKeepSecondsMaximum = 86_400
    public static let keptPageCount = 16_384
    /// Entries, by model and layers, for which a stage remembers that it keeps pages. Over the
    /// limit the table is cleared, and entries send rows again that were still cached.
    public static let keptEntryCount = 1_024
    /// The name of a key to prompt with (`--as`), in bytes. A longer one is refused.
    public static let clientNameByteCount = 64
    /// A step of so many rows at most is short: decoding, with what was drafted ahead.
    public static let shortStepRowCount = 16
    /// Rows that the experts of a short step compute together: a row counts once for each of its
    /// experts. Longer steps compute as many as they have rows.
    public static let expertRowCount = 128
    /// Copies of recurrent layers' states that a stage keeps for later requests.
    public static let keptStateCount = 32
    /// Every so many positions of a text one is made.
    public static let keptStateInterval = 4_096
    /// Cached rows up to the first copy of states behind them, at most: an interval, and the step
    /// that went beyond it. A request that parts from the cached text before runs these rows
    /// itself.
    public static let lateRowCount = keptStateInterval + rowsPerStep
    /// Groups of layers for which a stage keeps such times; over the limit the table is cleared.
    public static let batchGroupCount = 64
    /// Positions that a request's caches have at first; a longer text gets larger ones.
    public static let cachePositionCount = 32_768
    /// Nodes whose round trip `bored health` measures, and how long it waits for that.
    public static let healthReachCount = 64
    public static let healthReachTime = Interval.seconds(1)
    /// `bored health --all`: nodes that it counts, nodes asked at once, the wait for each, and for
    /// all.
    public static let surveyNodeCount = 4_096
    public static let surveyAskCount = 32
    public static let surveyAnswerTime = Interval.seconds(3)
    public static let surveyTime = Interval.seconds(60)
    /// How often it asks relays again for a node that has not answered yet.
    public static let surveyDialInterval = Interval.milliseconds(750)

    /// Datagrams of one system call; more wait in the kernel for the next.
    public static let datagramBatchCount = 64
    /// Datagrams, or groups of datagrams of one sender, that one system call takes in.
    public static let datagramGroupCount = 16
    /// What the kernel is asked to hold for a socket each way; it drops beyond that.
    public static let socketBufferByteCount = 4 * 1_024 * 1_024
    /// Addresses taken of one name or one machine; the rest are left out.
    public static let resolvedAddressCount = 64
    /// Threads of a pool with its caller; more are not started.
    public static let poolThreadCount = 64
    /// Kinds of jobs for which a pool remembers how long its caller needs alone: more than a layer
    /// has products, attention and row loops. At the limit a new kind replaces another.
    public static let poolAloneTimeCount = 64
    /// Jobs that wait for the compute thread; more are refused.
    public static let computeJobCount = 256
    /// Clean-up jobs that are accepted beyond that limit: each frees what an accepted job took.
    public static let requiredJobCount = 1_024
    /// Peers kept on disk for the next start; the first ones given are kept.
    public static let keptPeerCount = 64
    /// A disk with less room than this, and less than a twentieth, is said to be full.
    public static let scarceDiskByteCount: UInt64 = 1 << 30
    /// How slow a clock may be before it is said to be wrong.
    public static let clockToleranceMilliseconds: UInt64 = 300_000
    /// Peers for which a socket remembers at which address they asked; twice as many at most. An
    /// answer to a forgotten one leaves from the address that the kernel chooses.
    public static let answerAddressCount = 2_048
    /// Addresses of this machine that are looked at; more are left out.
    public static let interfaceAddressCount = 1_024
    /// Nodes that may share a disk through `--data FOLDER-#`; the next one is refused.
    public static let numberedFolderCount = 256
    /// Text that waits for each of the two outputs, in bytes. Beyond it a log's lines are dropped,
    /// and whoever writes an answer waits.
    public static let outputQueueByteCount = 1_048_576
    /// Positions that a request's caches have at most; a longer prompt is refused. More than
    /// `cachePositionCount` are asked for only once a text is longer: released nodes refuse them.
    public static let longCachePositionCount = 262_144

    // MARK: presence

    /// Samples of processor time that are kept; at the limit the second oldest is forgotten.
    public static let loadSampleCount = 32
    /// A file in `/sys` or `/proc`; the rest of a longer one is not read.
    public static let sensorFileByteCount = 4_096
    /// A line of vehicle signals; a longer one is malformed, and ends the connection it came over.
    public static let signalLineByteCount = 4_096
    /// A file of vehicle signals; of a longer one the end is read.
    public static let signalFileByteCount = 65_536
    /// Clients of a node's Unix socket; more are turned away.
    public static let signalClientCount = 16
    /// What a node answers over it; a longer answer is not read to its end.
    public static let signalAnswerByteCount = 65_536

    // MARK: transformers

    /// Widths inside one layer: feed-forward, all heads together. Larger shapes are refused.
    public static let layerWidth = 1 << 18
    /// Attention heads of a layer. More are refused.
    public static let headCount = 4_096
    /// Numbers of one attention head. Larger ones are refused.
    public static let headSize = 1_024
    /// Rows that a convolution over positions sees. Shapes with more are refused.
    public static let convolutionRowCount = 16
    /// Positions of one context. A shape that claims more is refused.
    public static let contextLength = 1 << 22
    /// One piece of a model. Larger ones are refused at import and by who reads a shape.
    public static let pieceByteCount = 1 << 36
    /// Experts of one feed-forward layer. More are refused.
    public static let expertCount = 1_024
    /// An encoded model shape: its longest form is two divisors for each pair of a head.
    public static let shapeByteCount = 8 * 1_024
    /// Bytes of a tokenizer inside the ends. Larger ones are refused at import.
    public static let tokenizerByteCount = 64 * 1_024 * 1_024
    /// Text that could begin a stop string is held back up to this many bytes.
    public static let stopStringByteCount = 256
    /// Likeliest tokens that are told for each one. More are refused.
    public static let likelihoodCount = 20
    /// Logit biases of one request. More are refused.
    public static let logitBiasCount = 1_024
    /// Stop strings of one request. More are refused.
    public static let stopStringCount = 16
    /// Beside others a request is taken in where it has room for all positions that it may reach,
    /// or for this part of the memory.
    public static let cacheShareDivisor = 4
    /// Positions that an MTP layer sees. A longer text begins anew for it.
    public static let mtpPositionCount = 4_096

    // MARK: checkpoints

    /// Tensors of one model over all its files. A file that lists more is refused.
    public static let checkpointTensorCount = 262_144
    /// Values in the metadata of one file, array elements included. More is refused.
    public static let checkpointMetadataValueCount = 8_388_608
    /// A metadata key or a tensor's name, in bytes. Longer ones are refused.
    public static let checkpointNameByteCount = 1_024
    /// The JSON header of a safetensors file. Longer ones are refused.
    public static let safetensorsHeaderByteCount = 25_000_000
    /// Arrays and objects inside each other in JSON and in metadata. Deeper ones are refused.
    public static let nestingDepth = 64

    /// Tokens of a text that becomes a vector, where the model takes more; the rest is left out,
    /// and the person is told.
    public static let encodedTokenCount = 8_192
    /// A text given to a command in a file or on its standard input, in bytes. A longer one is
    /// refused.
    public static let textFileByteCount = 64 * 1_024 * 1_024

    // MARK: tokenizers

    /// Tokens of a vocabulary. A larger one is refused.
    public static let vocabularyCount = 1_048_576
    /// One token of a vocabulary, in bytes. A longer one is refused.
    public static let tokenByteCount = 4_096
    /// A token that SentencePiece's BPE or a `tekken.json` makes by merging, in bytes. A longer one
    /// is never made; Llama's longest has 48, Mistral's 76.
    public static let mergedTokenByteCount = 256
    /// A tokenizer's table of replacements, in bytes. A larger one is refused. Usual ones have
    /// 240,000.
    public static let replacementTableByteCount = 1_048_576
    /// A chat template, in bytes. A longer one is dropped, and the model has none.
    public static let chatTemplateByteCount = 131_072
    /// Texts that a model's chat templates know by name. With more it has those of its ids alone.
    public static let templateTextCount = 64
    /// Levels of a chat template's nesting, in its text and while it runs, and of values inside of
    /// each other. Deeper is an error.
    public static let templateDepth = 250
    /// Operators, filters and members in one tag of a chat template. More is an error.
    public static let templateOperatorCount = 4_000
    /// Steps of one rendering: about one for each value, for 64 bytes of a text and for 8 elements
    /// of a list. More is an error.
    public static let templateStepCount = 2_000_000
    /// A text that a chat template makes, in bytes. A longer one is not made, but an error.
    public static let templateOutputByteCount = 16_777_216
    /// Elements of a list that a chat template makes, and characters that it takes one by one. More
    /// are not made, but an error.
    public static let templateElementCount = 1_000_000
    /// A text that normalizing steps make of one of `byteCount` bytes. A step that would make a
    /// longer one is left out. Unicode's own normal forms make at most eleven bytes of one.
    public static func normalizedByteCount(of byteCount: Int) -> Int {
        min(32 * byteCount + 256, 256 * 1_024 * 1_024)
    }
    /// Normalizing steps, and splitting ones, of a tokenizer. More are refused.
    public static let tokenizerStepCount = 16
    /// Steps of one match of a pre-tokenizer pattern; at the limit the rest is one word. All
    /// matches of a text have a budget of their own (`PatternBudget`).
    public static let patternMatchStepCount: UInt32 = 10_000_000
    /// Memory of one match of such a pattern, in KiB; at the limit the rest is one word. A word of
    /// 100,000 letters takes 40,000 where its pattern repeats a group.
    public static let patternMatchKibibytes: UInt32 = 262_144

    // MARK: energy

    /// More than any processor package uses; a counter that says more isn't believed.
    public static let packageWatts = 2_000.0
    /// Processor packages of one machine; further ones aren't counted.
    public static let packageCount = 64
}
