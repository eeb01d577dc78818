public import Checkpoints
public import Platform
import Primitives
import Tensors
import Tokenizers
import Transformers
public import Wire

/// Tries a chat with a model's new version, before that takes the name from the stored one.
extension ModelStore {
    private static let trialChat = [ChatMessage(role: "user", content: "Hello")]

    /// The error for an update that is worse than the stored version.
    public static func refusal(ofUpdateTo name: String, because reason: String) -> DataError {
        DataError(
            "\(name) was not updated, because \(reason). To get that version anyway, give it "
                + "another --name.")
    }

    /// Throws if an update lacks the stored version's chat template, or fails on a chat that the
    /// stored version renders. It reads none of the update's weights. A stored version whose
    /// tokenizer is elsewhere is taken to chat.
    public func requireWorkingChats(in checkpoint: Checkpoint, replacing stored: ModelManifest)
        throws
    {
        func failure(of model: TokenizerModel) -> String? {
            guard model.chatTemplate?.isEmpty == false else { return "it has no chat template" }
            do { _ = try ChatTemplate(model)?.render(Self.trialChat, secondsSince1970: 0) } catch {
                return "its chat template fails (\(error))"
            }
            return nil
        }
        guard let reason = failure(of: try TokenizerModel(checkpoint)), stored.generatesText else {
            return
        }
        let old = try? TokenizerModel(
            endsPiece: readPiece(stored.pieces[0]), shape: ModelShape(decoding: stored.shape))
        guard let old else {
            throw DataError(
                "\(stored.name) was not updated, because \(reason). If that is true of the stored "
                    + "version too, update it on a computer that has that version.")
        }
        guard failure(of: old) == nil else { return }
        throw Self.refusal(ofUpdateTo: stored.name, because: reason)
    }

    /// Runs the end of a chat's prompt through a model whose pieces are all in the store, and
    /// throws unless that gives a first token.
    func tryChat(with manifest: ModelManifest) throws(DataError) {
        guard manifest.generatesText else { return }
        let logits: [Float]
        do {
            let pieces = try manifest.pieces[...manifest.layerCount].map { try readPiece($0) }
            let model = try LocalModel(shape: ModelShape(decoding: manifest.shape), pieces: pieces)
            let tokenizer = try model.ends.makeTokenizer()
            let text = try? ChatTemplate(tokenizer.model)?.render(
                Self.trialChat, secondsSince1970: 0)
            let prompt = tokenizer.encode(text ?? "Hello", addSpecial: false, parseSpecial: true)
            let ids = ([0] + prompt).filter { $0 < model.shape.vocabularySize }
                .suffix(min(4, model.shape.contextLength))
            var run = LocalRun(
                model, kernels: Kernels(level: .detected), positionCount: ids.count,
                rowCountMaximum: ids.count)
            run.append(ids)
            logits = run.logits(row: ids.count - 1)
        } catch {
            throw Self.refusal(ofUpdateTo: manifest.name, because: Self.sentence(of: error))
        }
        guard !logits.allSatisfy(\.isFinite) else { return }
        throw Self.refusal(
            ofUpdateTo: manifest.name, because: "its weights give numbers that are not finite")
    }
}
