import Chats
import ImageDecoding
import Images
import Mailboxes
import MeshSession
import Platform
import Primitives
import Runtime
import Synchronization
import Tasks
import Transformers
import Vision
import Wire
import Workloads

/// The decoding and encoding of one image, which several requests may wait for.
final class ImageJob: Sendable {
    /// Everything that determines an image's embedding, and the customer who may reuse it.
    struct Key: Hashable, Sendable {
        let customer: CustomerID
        let file: Digest
        let encoder: Digest
        let plan: ImagePlan
    }

    let key: Key
    let image: ChatImage
    let vision: OpenedEncoder
    /// The API client that first asked for an image, for fair scheduling.
    let client: String
    private let canceled = Atomic(false)

    init(_ planned: PlannedImage, _ vision: OpenedEncoder, customer: CustomerID, client: String) {
        key = Key(
            customer: customer, file: planned.image.digest, encoder: vision.root,
            plan: planned.plan)
        image = planned.image
        self.vision = vision
        self.client = client
    }

    var isCanceled: Bool { canceled.load(ordering: .relaxed) }

    func cancel() { canceled.store(true, ordering: .relaxed) }
}

/// An image's embedding, and how many of its tiles other nodes computed.
struct EncodedImage: Sendable {
    let embedding: ImageEmbedding
    let remoteTileCount: Int
}

/// The two threads on which a mesh client processes images, one image at a time each. They post
/// their results to the client's event loop.
struct ImageWorkers: Sendable {
    /// The thread that loads vision encoders, and decodes and resizes images.
    let decoder: WorkerThread
    private let encoder: WorkerThread
    private let session: SessionLink
    private let messages: Mailbox<AnswerLoop.Message>
    private let pool: ThreadPool

    init(
        _ session: SessionLink, _ messages: Mailbox<AnswerLoop.Message>, pool: ThreadPool
    ) throws(SystemError) {
        let decoder = try WorkerThread(name: "bored-images")
        do { encoder = try WorkerThread(name: "bored-vision") } catch {
            decoder.finish()
            throw error
        }
        self.decoder = decoder
        self.session = session
        self.messages = messages
        self.pool = pool
    }

    func finish() {
        decoder.finish()
        encoder.finish()
    }

    func decode(_ job: ImageJob) {
        decoder.require {
            let tiles = Result { () throws(ImageError) in
                job.vision.encoder.tiles(of: try ImageDecoder.decode(job.image.file), job.key.plan)
            }
            messages.require { $0.withImages { $0.take(tiles: tiles, of: job) } }
        }
    }

    func encode(_ tiles: [Bitmap], of job: ImageJob) {
        encoder.require {
            let result = Result { () throws(RequestError) in try encoded(tiles, of: job) }
            messages.require { $0.withImages { $0.take(result, of: job) } }
        }
    }

    private func encoded(_ tiles: [Bitmap], of job: ImageJob) throws(RequestError) -> EncodedImage {
        let program = TaskProgram(kind: TileWorkload.kind, digest: job.vision.manifest.digest)
        // This computer's cores are already working on the image.
        let others =
            tiles.count > 1
            ? session.openPool(
                for: program, localWorker: .none, customer: job.key.customer, subject: "image")
            : nil
        var feed = TileFeed(tiles, job.vision.encoder, program: program, pool: others)
        var reportedAt = SystemClock.now()
        let outputs = feed.outputs(
            kernels: session.settings.loop.kernels, threads: pool, isCanceled: { job.isCanceled },
            progress: { progress in
                let now = SystemClock.now()
                guard now.since(reportedAt) >= AnswerSettings.imageProgressInterval else { return }
                reportedAt = now
                messages.require { $0.withImages { $0.take(progress: progress, of: job) } }
            })
        guard let outputs else { throw .unusable("The request was canceled.") }
        return EncodedImage(
            embedding: job.vision.encoder.embedding(job.key.plan, tiles: outputs),
            remoteTileCount: feed.remoteCount)
    }
}
