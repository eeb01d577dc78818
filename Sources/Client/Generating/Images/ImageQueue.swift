import Chats
import Images
import Primitives
import Transformers
import Vision
import Wire

/// Gets embeddings for the images of a mesh client's requests. It runs on the client's event loop,
/// and answers from its cache or hands images to `ImageWorkers`, taking turns between API clients.
///
/// Images are decoded ahead of the encoder, so a damaged file is reported without waiting for it.
struct ImageQueue {
    /// An update for a request that waits for its images.
    enum Outcome {
        case progress(ImageProgress)
        /// The embeddings of a request's images, in order.
        case success([ImageEmbedding])
        case failure(RequestError)
    }

    /// A request that waits for the embeddings of its images.
    private struct Waiter {
        let model: String
        let images: [(key: ImageJob.Key, name: String)]
        var embeddings: [ImageJob.Key: ImageEmbedding] = [:]
        /// The keys of a request's images that were not cached when it arrived.
        var encoded: Set<ImageJob.Key> = []

        func awaits(_ key: ImageJob.Key) -> Bool { encoded.contains(key) && embeddings[key] == nil }
    }

    /// An image that is queued or under way, and how far it has come.
    private struct Entry {
        let job: ImageJob
        var isDecoded = false
        /// The number of an image's tiles that are encoded, including a fraction of the next.
        var progress = 0.0
    }

    let workers: ImageWorkers
    private var cache = ImageCache<ImageJob.Key>()
    private var entries: [ImageJob.Key: Entry] = [:]
    private var waiters: [ClientRequestID: Waiter] = [:]
    private var undecoded = FairQueue<ImageJob>()
    private var decoded = FairQueue<(job: ImageJob, tiles: [Bitmap])>()
    private var (isDecoding, isEncoding) = (false, false)
    private var counts = ImageCounters()
    private var outcomes: [(ClientRequestID, Outcome)] = []

    init(_ workers: ImageWorkers) { self.workers = workers }

    var counters: ImageCounters {
        var counters = counts
        (counters.waitingCount, counters.cacheByteCount) = (entries.count, cache.byteCount)
        return counters
    }

    mutating func takeOutcomes() -> [(ClientRequestID, Outcome)] { exchange(&outcomes, with: []) }

    /// Starts getting the embeddings of a request's images. No customer can tell from the cache
    /// which images another one has sent.
    mutating func add(_ images: [PlannedImage], of request: RunningRequest, _ vision: OpenedEncoder)
    {
        let jobs = images.map {
            ImageJob($0, vision, customer: request.customer, client: request.client)
        }
        guard entries.count + jobs.count <= Limits.waitingImageCount else {
            return outcomes.append((request.id, .failure(.overloaded(.requests))))
        }
        var waiter = Waiter(
            model: vision.manifest.name, images: jobs.map { ($0.key, $0.image.name) })
        for job in jobs {
            waiter.embeddings[job.key] = cache.embedding(for: job.key)
            if waiter.embeddings[job.key] == nil { waiter.encoded.insert(job.key) }
            guard waiter.awaits(job.key), entries[job.key] == nil else {
                counts.reusedCount += 1
                continue
            }
            entries[job.key] = Entry(job: job)
            undecoded.add(job, of: job.client, cost: job.image.file.size.pixelCount)
        }
        waiters[request.id] = waiter
        report(to: request.id)
        dispatch()
    }

    /// Forgets a request that has ended, and stops work on the images that no other one needs.
    mutating func remove(_ id: ClientRequestID) {
        guard let waiter = waiters.removeValue(forKey: id) else { return }
        for key in waiter.encoded where !waiters.values.contains(where: { $0.awaits(key) }) {
            entries.removeValue(forKey: key)?.job.cancel()
        }
        undecoded.removeAll(where: \.isCanceled)
        decoded.removeAll(where: \.job.isCanceled)
        dispatch()
    }

    // MARK: results from the workers

    mutating func take(tiles result: Result<[Bitmap], ImageError>, of job: ImageJob) {
        isDecoding = false
        defer { dispatch() }
        guard !job.isCanceled else { return }
        switch result {
        case .success(let tiles):
            entries[job.key]?.isDecoded = true
            decoded.add((job, tiles), of: job.client, cost: job.key.plan.tokenCount)
            for id in requests(awaiting: job) { report(to: id) }
        case .failure(let error): fail(job) { .invalid(.image(error, name: $0)) }
        }
    }

    mutating func take(progress: Double, of job: ImageJob) {
        guard !job.isCanceled else { return }
        entries[job.key]?.progress = progress
        for id in requests(awaiting: job) { report(to: id) }
    }

    mutating func take(_ result: Result<EncodedImage, RequestError>, of job: ImageJob) {
        isEncoding = false
        defer { dispatch() }
        guard !job.isCanceled else { return }
        switch result {
        case .success(let encoded):
            entries[job.key] = nil
            cache.add(encoded.embedding, for: job.key)
            counts.encodedCount += 1
            counts.remoteTileCount += encoded.remoteTileCount
            counts.localTileCount += job.key.plan.tileCount - encoded.remoteTileCount
            for id in requests(awaiting: job) {
                waiters[id]?.embeddings[job.key] = encoded.embedding
                report(to: id)
            }
        case .failure(let error): fail(job) { _ in error }
        }
    }

    private func requests(awaiting job: ImageJob) -> [ClientRequestID] {
        waiters.filter { $0.value.awaits(job.key) }.keys.sorted()
    }

    /// Fails the requests that wait for an image, each with the error for its own name of it.
    private mutating func fail(_ job: ImageJob, _ error: (String) -> RequestError) {
        for id in requests(awaiting: job) {
            let name = waiters[id]?.images.first { $0.key == job.key }?.name ?? ""
            outcomes.append((id, .failure(error(name))))
            remove(id)
        }
    }

    /// Tells a request how far its images have come, and ends its wait if all are encoded.
    private mutating func report(to id: ClientRequestID) {
        guard let waiter = waiters[id] else { return }
        let open = waiter.encoded.compactMap { waiter.awaits($0) ? entries[$0] : nil }
        // Progress starts a streamed HTTP response, after which a damaged file can't get a 400.
        if !waiter.encoded.isEmpty, open.allSatisfy(\.isDecoded) || isBacklogFull {
            let total = waiter.encoded.reduce(0) { $0 + $1.plan.tileCount }
            let finished = total - open.reduce(0) { $0 + $1.job.key.plan.tileCount }
            let progress = ImageProgress(
                model: waiter.model, doneTileCount: open.reduce(finished) { $0 + Int($1.progress) },
                tileCount: total,
                share: open.reduce(Double(finished)) { $0 + $1.progress } / Double(total))
            outcomes.append((id, .progress(progress)))
        }
        guard open.isEmpty else { return }
        waiters[id] = nil
        outcomes.append((id, .success(waiter.images.compactMap { waiter.embeddings[$0.key] })))
    }

    /// Whether the decoded images that wait for the vision encoder have used up their memory.
    private var isBacklogFull: Bool {
        decoded.jobs.lazy.flatMap(\.tiles).reduce(0) { $0 + $1.pixels.count }
            >= Limits.decodedImageByteCount
    }

    /// Gives each idle worker thread its next image.
    private mutating func dispatch() {
        if !isEncoding, let (job, tiles) = decoded.next() {
            isEncoding = true
            workers.encode(tiles, of: job)
        }
        if !isDecoding, !isBacklogFull, let job = undecoded.next() {
            isDecoding = true
            workers.decode(job)
        }
    }
}
