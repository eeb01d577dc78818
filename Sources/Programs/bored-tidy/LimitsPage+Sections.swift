/// The limits that a user can meet, each with what it means to one.
extension LimitsPage {
    typealias Rows = KeyValuePairs<String, String>

    static let sections: KeyValuePairs<String, Rows> = [
        "Prompts and chats": prompts, "Attachments and PDF files": attachments, "Images": images,
        "Models and downloads": models, "Batches and embeddings": batches, "The API": api,
        "Fine-tuning": training, "Jobs and tasks": jobs, "Fleets": fleets,
    ]

    private static let prompts: Rows = [
        "longCachePositionCount": "Tokens in a context, if the model allows as many",
        "cachePositionCount": "Tokens in a context on nodes of older releases",
        "textFileByteCount": "A text that a command reads from a file or a pipe",
        "pipedLineByteCount": "A line that is piped to `bored chat`",
        "typedCharacterCount": "Characters typed or pasted into one message; the rest are dropped",
        "historyLineCount": "Earlier messages that the arrow keys recall; the oldest are dropped",
        "keptChatCount": "Chats that are kept; the least recently used are erased",
        "keptChatByteCount": "All kept chats",
        "stopStringCount": "Stop strings",
        "stopStringByteCount": "One stop string",
        "logitBiasCount": "Logit biases",
        "likelihoodCount": "Top logprobs for each token",
        "chainStageCount": "Nodes in one chain",
    ]

    private static let attachments: Rows = [
        "largestFile": "A text file in the web UI, which must also fit the model's context",
        "mostBytes": "All images of one message in the web UI",
        "largestBody": "A PDF file",
        "pdfTextByteCount": "The text in a PDF file",
        "pdfTime": "The time to read a PDF file",
        "pdfMemoryByteCount": "The memory to read a PDF file",
    ]

    private static let images: Rows = [
        "imageFileByteCount": "An image file",
        "imagePixelCount": "Pixels in an image",
        "imageSideLength": "Pixels on one side",
        "jpegScanCount": "Scans in a progressive JPEG file",
        "imageCount": "Images in a prompt; in a longer chat, notes replace the oldest",
        "imageTokenCountDefault":
            "Tokens for an image that is encoded as a whole, by default; it is scaled to fit",
        "imageTokenCount": "Tokens for an image, whatever `--image-tokens` says",
        "lowDetailTokenCount": "Tokens for an image with `detail: low`",
        "imageCacheByteCount": "Encoded images that a chat or a server keeps for later turns",
    ]

    private static let models: Rows = [
        "modelNameByteCount": "A model's name",
        "modelsPerNode": "Models that one node has loaded at a time",
        "layerCount": "Layers in a model",
        "expertCount": "Experts in a layer",
        "vocabularyCount": "Tokens in a vocabulary",
        "chatTemplateByteCount": "A chat template; a model with a larger one gets none",
        "mergedAdapterRank": "The rank of an adapter that is merged into a model",
        "repositoryFileCount": "Files in a Hugging Face repository",
        "splitCount": "Parts of a split GGUF file",
        "downloadConnectionCount": "Connections that a download opens for one file",
        "downloadFailureCount": "Requests in a row without progress, after which a download ends",
        "downloadPauseTime": "The longest pause that a server can ask of a download",
        "listingTime": "The wait for a repository's list of files",
    ]

    private static let batches: Rows = [
        "batchRequestCount": "Requests in `bored batch`",
        "fileLineByteCount": "One request in its file",
        "batchModelCount": "Different models in a batch",
        "batchAtOnceCount": "Requests that a batch runs at once; the others wait",
        "batchRetryTimeout": "The wait for nodes, after which a batch stops and can be resumed",
        "embeddedTextCount": "Texts in one output of `bored embed`",
        "encodedTokenCount": "Tokens in a text to embed; a longer one is truncated, with a note",
        "tableFileCount": "Files and directories that form one table",
        "tableRowByteCount": "A row of a table",
        "tableColumnCount": "Cells in a row",
        "tableLineByteCount": "A line of plain text",
        "pipedTableByteCount": "A table from a pipe, if it has to be read twice",
    ]

    private static let api: Rows = [
        "httpBodyByteCount": "A request's body",
        "textBodyByteCount": "The body apart from its images",
        "modelActionByteCount": "The body of a request to download, load or unload a model",
        "httpHeaderByteCount": "The request line and headers",
        "messageCount": "Messages in a chat",
        "answersPerRequest": "Completions for one request: `n` times the number of prompts",
        "toolCount": "Tools in a request",
        "textsPerEmbeddingRequest": "Texts to embed, or documents to rerank, in one request",
        "rerankQueryByteCount": "The query and instruction of a reranking request",
        "backgroundRequestCount": "Requests that all batches together run at once",
        "entryRequestCount": "Responses that are generated at once; the others wait",
        "largeSequenceCallCount": "Large embedding and reranking requests at once; the others wait",
        "waitingSequenceCallCount": "Such requests that wait; more get status 429",
        "openRequestCount": "Open requests; more get status 429",
        "openImageByteCount": "The images of all open requests; more get status 429",
        "httpBodiesByteCount": "All bodies that are being received; the largest gets status 503",
        "httpConnectionCount": "Connections; an idle one is closed, or else new ones wait",
        "httpHeadTime": "The time to send the headers",
        "httpRequestTime": "The time to send the body",
        "httpUploadTime": "The time to upload a file",
        "httpIdleTime": "The time that a connection may be idle",
        "httpStallTime": "The time that a client may go without reading its response",
        "customerCount": "API keys, including revoked ones",
        "keyModelCount": "Models that an API key is restricted to",
        "httpUploadByteCount": "An upload to the Batch API, with its form",
        "servedBatchRequestCount": "Requests in a file of the Batch API",
        "storedByteCountPerKey": "All files of one API key",
        "storedFileCountPerKey": "Files of one API key",
        "storedBatchCountPerKey": "Batches of one API key",
        "openBatchCountPerKey": "Unfinished batches of one API key",
        "runningBatchCount": "Batches that a server runs at once; the others wait",
        "runningBatchCountPerKey": "The same for one API key",
        "storedFileSeconds": "The time for which a server keeps a file or a finished batch",
    ]

    private static let training: Rows = [
        "datasetExampleCount": "Examples",
        "datasetTokenCount": "Tokens in all examples",
        "exampleTokenCount": "Tokens in one example (`--max-length`)",
        "datasetMessageCount": "Messages in one example",
        "datasetByteCount": "A file of plain text",
        "heldOutExampleCount": "Examples that only measure progress",
        "loraRank": "The adapter's rank",
        "adapterParameterCount": "The adapter's parameters",
        "trainingBatchSize": "Examples in a batch",
        "trainingStepCount": "Steps",
    ]

    private static let jobs: Rows = [
        "jobTaskCount": "Tasks in a job",
        "jobWorkerCount": "Nodes that work on one job; others are not asked",
        "blobByteCount": "Each of a task's module, shared files, own files and output",
        "jobInputFileCount": "Files and directories that all tasks get, and that one gets besides",
        "jobFileCount": "Files and directories in a running task",
        "jobFileNameByteCount": "A file's name",
        "jobPathByteCount": "A file's path",
        "jobArgumentByteCount": "A task's arguments, and its environment",
        "jobParameterByteCount": "The values in a file of parameters",
        "taskLogByteCount": "The standard error that is kept of a failed task",
        "taskSlotCount": "Tasks that one node runs at once; the others wait",
        "shownJobCount": "Jobs that `bored job list` shows",
    ]

    private static let fleets: Rows = [
        "listedMemberCount": "Computers in a home fleet, including former ones",
        "listedCodeCount": "Its invite codes, including former ones",
        "nodeNameByteCount": "A computer's name",
        "pairingOfferCount": "Short codes that one computer has open",
        "pairingGuessCount": "Wrong tries that end a short code",
        "inventoryNodeCount": "Computers whose models `bored list` and `bored rm` cover",
        "inventoryModelCount": "Models of each computer that they cover; the oldest are left out",
        "inventoryLifetimeSeconds": "The time for which a departed computer's models stay listed",
        "revokedMemberCount": "Revoked members of an operator's fleet",
        "polledMemberCount": "Members that `bored fleet status` asks; a larger fleet is sampled",
        "surveyNodeCount": "Nodes that `bored health --all` counts",
    ]
}
