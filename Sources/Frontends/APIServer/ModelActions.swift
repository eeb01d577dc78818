public import Gateway
import Generating
import JSON
import Platform
import Primitives
public import Store
import Synchronization

/// Carries out the API server's model actions (download, load, unload and delete), one at a time,
/// by running `bored model` commands as child processes. Its methods can be called from any thread.
///
/// A thread would not do. An import exits if a mapped file becomes unreadable, changes the
/// process's user ID when root imports into another user's directory, and can't be interrupted
/// while it converts whole files.
public final class ModelActions: Sendable {
    /// What the API server and the thread of a running model action share.
    private struct Shared {
        var progress: ActionProgress?
        var isCanceled = false
        var thread: PlainThread?
    }

    private let program: String
    let environment: [String]
    private let store: ModelStore
    private let isAlone: Bool
    private let hasChosenMesh: @Sendable () -> Bool
    private let shared = Mutex(Shared())

    /// Creates the runner of model actions for one API server.
    ///
    /// - Parameters:
    ///   - options: the `BORED_` variables for the commands, as `NAME=VALUE`. They replace this
    ///     process's own, which may hold the API key.
    ///   - isAlone: whether the server has no mesh to load models on.
    ///   - hasChosenMesh: whether the owner has chosen whom the node serves. If not, a download is
    ///     not loaded, because the node would then offer it to strangers.
    public init(
        program: String, options: [String], store: ModelStore, isAlone: Bool,
        hasChosenMesh: @escaping @Sendable () -> Bool
    ) {
        self.hasChosenMesh = hasChosenMesh
        self.program = program
        environment =
            SupervisedProcess.ownEnvironment.filter { !$0.hasPrefix("BORED_") } + options + [
                ChildCommand.variable + "=1"
            ]
        self.store = store
        self.isAlone = isAlone
    }

    /// The running or most recent model action, as the JSON body of `GET /mesh/action`.
    public var status: String {
        var line = JSONLine()
        line.add("action", raw: shared.withLock { $0.progress }?.json.text ?? "null")
        return line.text
    }

    /// Starts a model action in the background. Throws if another one is running.
    ///
    /// - Parameter ended: Called at the action's end, with an error unless it succeeded.
    public func begin(
        _ action: ModelAction, ended: @escaping @Sendable (GatewayError?) -> Void = { _ in }
    ) throws(GatewayError) {
        let progress = ActionProgress(action, id: String(SystemEntropy.seed(), radix: 36))
        if [.load, .unload].contains(progress.step), let name = progress.model { try check(name) }
        try shared.withLock { shared throws(GatewayError) in
            guard shared.progress?.state != .running else {
                throw GatewayError(
                    .busy(retryAfter: 5),
                    "Another model action is running. Wait for it to end, or cancel it.")
            }
            let thread = try? PlainThread(name: "bored-action") {
                self.perform(action)
                ended(self.shared.withLock { $0.progress?.error })
            }
            guard let thread
            else { throw GatewayError(.failed, "The server cannot start a thread. Try again.") }
            shared.thread?.detach()
            shared = Shared(progress: progress, thread: thread)
        }
    }

    /// Throws unless the named model can be loaded or unloaded.
    private func check(_ name: String) throws(GatewayError) {
        guard !isAlone else {
            throw GatewayError(
                .invalidRequest, "With --alone, the server loads models as they are needed.")
        }
        // Commands import a file in the working directory if no stored model has its name.
        guard !ModelFiles.isThere(name) || !store.models(matching: name).isEmpty else {
            throw GatewayError(
                .invalidRequest, "'\(name)' names a file. Run bored model import in a terminal.",
                parameter: "model")
        }
    }

    /// Stops the running model action, if there is one.
    public func cancel() { shared.withLock { $0.isCanceled = true } }

    /// Stops the running model action and waits until its child process has exited.
    public func finish() {
        cancel()
        shared.withLock { $0.thread.take() }?.join()
    }

    private func perform(_ action: ModelAction) {
        switch action {
        case .fetch(let source, let name):
            // The scheme keeps a name such as `etc/shadow` from being read as a relative path.
            let options = ["--progress"] + (name.map { ["--name=" + $0] } ?? [])
            guard run("get", options, "hf://" + source) else { return }
            // The API server runs embedding models and rerankers itself.
            guard !isAlone, hasChosenMesh(), let stored = shared.withLock({ $0.progress?.model }),
                store.models(matching: stored).allSatisfy(\.generatesText)
            else { break }
            shared.withLock { $0.progress?.step = .load }
            guard run("load", ["--no-pin", "--wait=10"], stored) else { return }
        case .load(let model): guard run("load", [], model) else { return }
        case .unload(let model): guard run("unload", [], model) else { return }
        case .delete(let model):
            guard run("remove", isAlone ? [] : ["--everywhere"], model) else { return }
        }
        shared.withLock { $0.progress?.end(.done) }
    }

    /// Runs one `bored model` command to its end and returns whether it succeeded. If not, the
    /// model action is marked as failed or canceled.
    private func run(_ verb: String, _ options: [String], _ operand: String) -> Bool {
        guard !shared.withLock({ $0.isCanceled }) else {
            shared.withLock { $0.progress?.end(.canceled) }
            return false
        }
        let reason: String
        do throws(SystemError) {
            let child = try SupervisedProcess(
                path: program, arguments: ["model", verb, "--json"] + options + ["--", operand],
                environment: environment)
            let (code, wasStopped) = follow(child)
            if code == 0 { return true }
            reason =
                wasStopped
                ? "bored model \(verb) made no progress for an hour. Try again."
                : "bored model \(verb) ended with exit code \(code)."
        } catch {
            reason = "Cannot run bored model \(verb): \(error.reason)."
        }
        shared.withLock { shared in
            let state: ActionProgress.State = shared.isCanceled ? .canceled : .failed
            shared.progress?.end(state, reason: reason)
        }
        return false
    }

    /// Reads a child process's output until it exits. A child that is canceled or stays silent for
    /// too long is asked to stop, and then killed.
    private func follow(_ child: borrowing SupervisedProcess) -> (code: Int, wasStopped: Bool) {
        var heardAt = SystemClock.now()
        var killAt: Instant?
        var code: Int?
        while true {
            // Only output that is read after the exit is known to be the last.
            code = code ?? child.exitCode()
            let (output, errors) = child.read(patience: code == nil ? .milliseconds(100) : .zero)
            let isCanceled = shared.withLock { shared in
                shared.progress?.read(output: output, errors: errors)
                return shared.isCanceled
            }
            let (now, isSilent) = (SystemClock.now(), output.isEmpty && errors.isEmpty)
            if let code {
                if isSilent || now > heardAt + GatewaySettings.actionStopTime {
                    return (code, killAt != nil)
                }
                continue
            }
            if !isSilent { heardAt = now }
            if let killAt {
                if now >= killAt { child.stop(isForced: true) }
            } else if isCanceled || now > heardAt + GatewaySettings.actionSilenceTime {
                child.stop(isForced: false)
                killAt = now + GatewaySettings.actionStopTime
            }
        }
    }
}
