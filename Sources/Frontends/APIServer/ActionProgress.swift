import Gateway
import JSON
import Primitives

/// The progress of one model action (a download, load or unload), built from the output of the
/// `bored model` commands that carry it out.
struct ActionProgress: Sendable {
    /// The `bored model` command that a model action is running, or ended with.
    enum Step: String { case fetch, load, unload, delete }
    /// Whether a model action is still running, or how it ended.
    enum State: String { case running, done, failed, canceled }

    private let id: String
    /// The Hugging Face name that a model action downloads, or nil if it downloads nothing.
    private var source: String?
    /// The name of the model that an action works on. A download may report it only at its end.
    private(set) var model: String?
    var step: Step
    private(set) var state = State.running
    /// The latest byte and layer counts that a model action's commands printed, by JSON key.
    private var counts: [String: Int] = [:]
    /// The end of a command's standard output that is not yet a complete line.
    private var partialLine: [UInt8] = []
    /// The last bytes that a model action's commands wrote to standard error.
    private var errorTail: [UInt8] = []
    private var failure: String?

    init(_ action: ModelAction, id: String) {
        self.id = id
        switch action {
        case .fetch(let source, let name): (step, self.source, model) = (.fetch, source, name)
        case .load(let name): (step, model) = (.load, name)
        case .unload(let name): (step, model) = (.unload, name)
        case .delete(let name): (step, model) = (.delete, name)
        }
    }

    /// Takes in the next bytes of a `bored model` command's standard output and standard error.
    mutating func read(output: [UInt8], errors: [UInt8]) {
        errorTail = (errorTail + errors).suffix(Limits.actionMessageByteCount)
        var lines = (partialLine + output).split(separator: 10, omittingEmptySubsequences: false)
        partialLine = Array(lines.removeLast().prefix(Limits.actionLineByteCount))
        for line in lines {
            guard let object = try? JSONValue(parsing: Array(line)) else { continue }
            for key in ["bytes", "totalBytes"] {
                if let count = object["progress"]?[key]?.integer { counts[key] = count }
            }
            for key in ["layers", "loadedLayers"] where step == .load {
                if let count = object[key]?.integer { counts[key] = count }
            }
            if step == .fetch, let name = object["name"]?.string { model = name }
        }
    }

    /// Marks a model action as ended. For a failure, `reason` is shown unless its command gave one.
    mutating func end(_ state: State, reason: String? = nil) {
        // A downloaded model is usable even if the fleet can't load it now. Its state says why.
        self.state = state == .failed && source != nil && step == .load ? .done : state
        guard self.state == .failed else { return }
        failure =
            ChildCommand.error(in: errorTail)
            ?? (errorLines + [reason].compactMap(\.self)).joined(separator: "\n")
    }

    /// The lines that a model action's commands wrote to standard error, except for progress
    /// reports such as `40%, 1.7 GiB of 4.1 GiB`.
    private var errorLines: [String] {
        String(decoding: errorTail, as: UTF8.self).split(separator: "\n")
            .filter { !$0.drop(while: \.isNumber).hasPrefix("%, ") }.map(String.init)
    }

    /// Why a model action has ended without success, if it has.
    var error: GatewayError? {
        [.failed, .canceled].contains(state)
            ? GatewayError(.invalidRequest, failure ?? "Canceled.") : nil
    }

    /// A model action's progress as `GET /mesh/action` reports it.
    var json: JSONLine {
        var line = JSONLine()
        line.add("id", id)
        line.add("state", state.rawValue)
        line.add("step", step.rawValue)
        if let source { line.add("source", source) }
        if let model { line.add("model", model) }
        for (key, count) in counts.sorted(by: { $0.key < $1.key }) { line.add(key, count) }
        if let failure { line.add("error", failure) }
        line.add("warnings", errorLines.filter { $0.hasPrefix("Warning: ") })
        return line
    }
}
