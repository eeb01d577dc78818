import Gateway
import ImageDecoding
import Images
import Mailboxes
import Platform
import Primitives
import Runtime
import Synchronization
import Tasks
import Tensors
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
    private let settings: ServiceSettings
    private let messages: Mailbox<AnswerLoop.Message>
    private let pool: ThreadPool

    init(
        _ settings: ServiceSettings, _ messages: Mailbox<AnswerLoop.Message>, pool: ThreadPool
    ) throws(SystemError) {
        let decoder = try WorkerThread(name: "bored-images")
        do { encoder = try WorkerThread(name: "bored-vision") } catch {
            decoder.finish()
            throw error
        }
        self.decoder = decoder
        self.settings = settings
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
            let result = Result { () throws(GatewayError) in try encoded(tiles, of: job) }
            messages.require { $0.withImages { $0.take(result, of: job) } }
        }
    }

    private func encoded(_ tiles: [Bitmap], of job: ImageJob) throws(GatewayError) -> EncodedImage {
        let (manifest, isShared) = (job.vision.manifest, tiles.count > 1 && settings.sharesInputs)
        let program = TaskProgram(kind: TileWorkload.kind, digest: manifest.digest)
        var feed = TileFeed(
            tiles, job.vision.encoder, program: program,
            pool: isShared ? settings.openPoolElsewhere(for: program, messages) : nil)
        var reportedAt = SystemClock.now()
        let outputs = feed.outputs(
            kernels: settings.loop.kernels, threads: pool, isCanceled: { job.isCanceled },
            progress: { progress in
                let now = SystemClock.now()
                guard now.since(reportedAt) >= ServiceSettings.imageProgressInterval else { return }
                reportedAt = now
                messages.require { $0.withImages { $0.take(progress: progress, of: job) } }
            })
        guard let outputs else { throw GatewayError(.failed, "The request was canceled.") }
        return EncodedImage(
            embedding: job.vision.encoder.embedding(job.key.plan, tiles: outputs),
            remoteTileCount: feed.remoteCount)
    }
}
