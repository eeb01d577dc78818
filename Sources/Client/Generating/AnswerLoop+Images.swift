import Chats
import Engine
import Images
import Mailboxes
import MeshSession
import Platform
import Primitives
import Runtime
import TextGeneration
import Transformers
import Vision
import Wire

/// Gets the vision encoder and the image embeddings for the requests that have images.
extension AnswerLoop {
    mutating func withImages(_ body: (inout ImageQueue) -> Void) {
        guard var queue = images.take() else { return }
        body(&queue)
        images = queue
    }

    /// Takes the result of loading a model's vision encoder from the store.
    mutating func opened(_ result: Result<OpenedEncoder, OpenFailure>, of model: Digest) {
        for (id, outcome) in encoders.take(result, of: model, &session.loop) { read(id, outcome) }
    }

    /// Starts loading the vision encoder for a request with images. A text-only model rejects the
    /// images of the latest message, and gets notes in place of the others.
    mutating func wantEncoder(for request: RunningRequest, _ model: OpenedModel) {
        guard let index = model.text.manifest.visionIndex else {
            guard request.asked.needsVision else { return tokenize(request, model) }
            let (id, account, name) = (request.id, request.account, model.traits.name)
            return models.look(&session.loop) { [messages] view in
                let others = view.models.filter { $0.acceptsImages && account?.mayUse($0) != false }
                let problem = InvalidRequest.acceptsNoImages(
                    model: name, others: others.map(\.name))
                messages.require { $0.fail(id, .invalid(problem)) }
            }
        }
        do throws(SystemError) {
            if images == nil {
                let pool = session.loop.engine.pool
                images = ImageQueue(try ImageWorkers(session.link, messages, pool: pool))
            }
        } catch {
            return fail(request.id, .unusable("Can't start the threads for images: \(error)"))
        }
        guard let thread = images?.workers.decoder else { return }
        let outcome = encoders.want(pieceIndex: index, of: model, for: request.id, on: thread)
        if let outcome { read(request.id, outcome) }
    }

    mutating func read(_ id: ClientRequestID, _ outcome: EncoderCache.Outcome) {
        guard let request = requests[id], var model = request.model else { return }
        switch outcome {
        case .notice(let text): request.reportNotice(text)
        case .failure(let error): fail(id, error)
        case .success(let encoder):
            model.vision = encoder
            request.model = model
            tokenize(request, model)
        }
    }

    /// Starts encoding the images of a request's prompts, unless those are too long.
    mutating func encode(
        _ prompts: [TokenPrompt], of request: RunningRequest, _ model: OpenedModel,
        _ residence: Residence?
    ) throws(RequestError) {
        guard let prompt = prompts.first, let vision = model.vision else { return }
        request.unencoded = (prompts, try model.imagePositions(in: prompt), residence)
        request.imageByteCount += model.embeddingByteCount(of: prompt)
        guard hasRoomForImages(of: request) else { throw .overloaded(.requests) }
        images?.add(prompt.images, of: request, vision)
    }

    mutating func read(_ id: ClientRequestID, _ outcome: ImageQueue.Outcome) {
        guard let request = requests[id], let model = request.model else { return }
        switch outcome {
        case .progress(let progress): request.reportProgress(progress)
        case .failure(.invalid(.image(let error, let name))) where !error.isOfThisComputer:
            // A request can have one file twice, and must fail if either use is required.
            let images = request.asked.images
            let digest = images.first { $0.name == name }?.digest
            guard let digest, images.allSatisfy({ $0.digest != digest || $0.isOptional }),
                let prompt = request.unencoded.take()?.prompts.first
            else { return fail(id, .invalid(.image(error, name: name))) }
            request.damagedImages[digest] = error
            request.imageByteCount -= model.embeddingByteCount(of: prompt)
            tokenize(request, model)
        case .failure(let error): fail(id, error)
        case .success(let embeddings):
            guard let (unencoded, positions, residence) = request.unencoded.take() else { return }
            var prompts = unencoded
            guard scheduler.hasRoom(for: prompts.count, of: request, among: requests) else {
                return fail(id, .overloaded(.requests))
            }
            let placed = zip(positions, embeddings).map(PromptImage.init)
            for index in prompts.indices { prompts[index].settings.images = placed }
            queue(prompts, of: request, model, residence)
        }
    }

    /// Whether a request's images fit in memory beside those of the other open requests.
    func hasRoomForImages(of request: RunningRequest) -> Bool {
        guard request.imageByteCount > 0 else { return true }
        let total = requests.values.reduce(0) { $0 + $1.imageByteCount }
        return total <= max(request.imageByteCount, Limits.openImageByteCount)
    }
}
