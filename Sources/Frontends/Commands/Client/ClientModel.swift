import MeshNode
import Platform
import Primitives
import Runtime
import Service
import Store
import TextGeneration
import Wire

/// Locates a model for a client, loading its embedding and output head from the store or fetching
/// them from peers.
enum ClientModel {
    /// - Parameter word: The value of `--model`, or nil for the default model (`DefaultModel`).
    static func find(
        _ word: String?, loop: inout NodeLoop, store: ModelStore, settings: Settings,
        patience: Interval
    ) throws -> TextModel {
        let keys = try settings.dataDirectory().keys()
        let name = try word ?? usualName(&loop, store, settings)
        var search = ModelSearch(
            name, patience: .init(name: patience, peer: patience, part: patience),
            at: SystemClock.now())
        var steps = [ModelSearch.Step.open]
        while !loop.isSignalled {
            while !steps.isEmpty {
                let step = steps.removeFirst()
                loop.take(step, of: search)
                switch step {
                case .open:
                    do throws(OpenFailure) {
                        let model = try store.open(name, keys: keys)
                        loop.with { node, now, outbox in
                            node.addModel(
                                model.signed, pieces: model.pieces, isServed: false, at: now,
                                into: &outbox)
                        }
                        return model.text
                    } catch {
                        steps.append(search.missed(error, at: SystemClock.now()))
                    }
                case .fetch(let signed, _):
                    let byteCount = signed.manifest.pieces[0].byteCount
                    Console.note(
                        "(fetching the embedding and output head of \(signed.manifest.name), "
                            + "\(size(byteCount)), from peers)")
                case .report(let line): Console.note(line)
                case .fail(let failure):
                    let written = ModelName.find(name, among: loop.node.namedModels) ?? name
                    if case .unknown = failure, written != name {
                        return try find(
                            written, loop: &loop, store: store, settings: settings,
                            patience: patience)
                    }
                    throw try error(failure, name, loop.node, settings)
                case .wait, .ask: break
                }
            }
            for effect in try loop.turn(until: search.deadline) {
                steps.append(search.take(effect, at: SystemClock.now()))
            }
            steps.append(loop.look(after: &search))
        }
        guard let (model, summary) = search.fetched else {
            throw try error(
                loop.node.peerCount > 0 ? .unknown(stored: []) : .noPeers, name, loop.node, settings
            )
        }
        throw CommandError(
            "Fetching the embedding and output head of \(model.name) was interrupted: "
                + goesOn(after: summary))
    }

    /// The default model's name. If this machine has no model of its own, waits briefly for nearby
    /// nodes to report theirs.
    private static func usualName(
        _ loop: inout NodeLoop, _ store: ModelStore, _ settings: Settings
    ) throws -> String {
        // With `--peer`, the default comes from that mesh, not from this machine.
        let isHere = settings.list("peer").isEmpty
        var usual =
            isHere
            ? DefaultModel(here: store, node: settings.askedNode(try settings.dataDirectory()))
            : DefaultModel()
        let end = SystemClock.now() + .seconds(1)
        while !usual.isSettled, !loop.isSignalled, SystemClock.now() < end {
            _ = try loop.turn(until: end)
            usual.around = loop.node.answeringModels
            if loop.node.knowsItsModels { break }
        }
        return usual.name
    }

    private static func goesOn(after summary: String) -> String {
        "\(summary) fetched so far. Try again to resume."
    }

    private static func error(
        _ failure: ModelSearch.Failure, _ name: String, _ node: borrowing Node,
        _ settings: Settings
    ) throws -> CommandError {
        switch failure {
        case .unknown(let stored): return unknown(name, others: stored + node.namedModels)
        case .noPeers:
            return ClientNode.nobodyAnswers(
                at: try ClientNode.contacts(settings, try? settings.dataDirectory()))
        case .noSource(let model):
            return CommandError(
                "Cannot fetch the embedding and output head of \(model): no peer that has them is "
                    + "responding.")
        case .stalled(let model, let summary):
            return CommandError(
                "Fetching the embedding and output head of \(model) stalled: "
                    + goesOn(after: summary))
        case .encoder(let model):
            return CommandError(
                "\(model) is an embedding model and cannot generate text. Use bored embed \(model)."
            )
        case .unusable(let sentence): return CommandError(sentence)
        }
    }

    /// The error for an unknown model, which lists the available ones.
    static func unknown(
        _ name: String, others: [String], isAlone: Bool = false
    ) -> CommandError {
        let names = Set(others).sorted()
        let shown = names.prefix(10).joined(separator: ", ")
        let rest = names.count > 10 ? " and \(names.count - 10) more" : ""
        return CommandError(
            "Model '\(name)' was not found locally\(isAlone ? "" : " or on the mesh"). "
                + (names.isEmpty
                    ? "Download one with bored model get."
                    : "Available: \(shown)\(rest). Download others with bored model get."))
    }
}
