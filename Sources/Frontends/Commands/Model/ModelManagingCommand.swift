import Downloads
import Generating
import MeshSession
import ModelManagement
import Platform
import Primitives
import Runtime
import Store

/// A command that calls `ModelManagement`, and has its errors worded for the user.
protocol ModelManagingCommand: Command {
    /// Does the command's work, and returns the process's exit code.
    static func manage(_ settings: Settings) throws -> Int32
}

extension ModelManagingCommand {
    static func run(_ settings: Settings) throws -> Int32 {
        do {
            return try manage(settings)
        } catch let error as ModelManagementError {
            throw CommandError(error, isOfService: settings.flag(.service))
        }
    }
}

extension CommandError {
    /// - Parameter isOfService: whether the command works on the installed service's models.
    init(_ error: ModelManagementError, isOfService: Bool = false) {
        let exitCode: Int32 =
            switch error {
            case .interrupted, .downloadFailed(_, _, isCanceled: true): 130
            case .optionsNeedFiles, .mergeNeedsName: UsageError.exitCode
            default: 1
            }
        self.init(Self.sentence(for: error, isOfService: isOfService), exitCode: exitCode)
    }

    private static func sentence(for error: ModelManagementError, isOfService: Bool) -> String {
        switch error {
        case .interrupted: "Interrupted."
        case .ambiguousName(let word, let count):
            "\(count) stored models match '\(word)'. Specify one by its digest, as shown by bored "
                + "model list."
        case .baseNotFound(let word):
            "Model '\(word)' is not in the store or the current directory. See bored model "
                + "list\(isOfService ? " --service" : "")."
        case .optionsNeedFiles:
            "--mmproj, --text-only and --compatible need the model's files, not a stored model."
        case .mergeNeedsName: "--adapter makes a new model. Give it a name with --name."
        case .nameTaken(let name):
            "Model '\(name)' is already in the store, from another source. Delete it with bored "
                + "rm, or choose another --name."
        case .unsupported(let source, let cause): "\(source) can't be used here. \(cause)"
        case .downloadFailed(let cause, _, _): sentence(for: cause)
        case .importFailed(let cause, let directory):
            "\(sentence(forCause: cause))\nThe downloaded files remain in \(directory). Run the "
                + "same command to reuse them, or delete that directory."
        case .adapterUnavailable(let word, let cause): "Cannot get the adapter \(word). \(cause)"
        case .adapterMismatch(let base, let cause):
            "Cannot merge the adapter into \(base). \(cause)"
        case .noResponse(let peers): CommandError(noResponseFrom: peers).description
        case .noCircle:
            "None of your computers responds, and other nodes don't load models for you. "
                + (ControlClient.service.refusal
                    ?? "Start this one's with \(Installation.startCommand), or see bored status.")
        case .unknownModel(let word, let available):
            "\(RequestError.unknownModel(word, available: available, isAlone: false))"
        case .unconfirmed: "None of your computers confirmed the change. Try again."
        case .loadFailed(let end, let model, let names):
            FailureText.sentence(for: end, model: model, names: names)
        case .unavailable(let model, let obstacle): obstacle.failure(of: model)
        case .notWoken(let model, let sleepers): sleepers.failure(ofModel: model)
        case .copyStalled(let model):
            "The copy of \(model) from your other computers has stalled. See bored status, and try "
                + "again."
        case .noOtherComputer: "--spread needs another computer of your fleet that runs a node."
        case .layerRefused(let layer, let nodes):
            "No computer takes layer \(layer) (asked: \(nodes.joined(separator: ", "))). Free up "
                + "disk space, raise --disk or resume paused nodes, then run the command again."
        case .piecesLost(let node): "\(node) has left or lost some layers. Run the command again."
        case .holdersSilent(let nodes, let model):
            "\(nodes.joined(separator: ", ")) stopped responding before the import was complete. "
                + "When it is back, run: bored model load \(model.short)"
        }
    }

    private static func sentence(forCause cause: any Error) -> String {
        (cause as? ModelManagementError).map { CommandError($0).description } ?? "\(cause)"
    }

    private static func sentence(for error: DownloadError) -> String {
        let sudoHint =
            environmentValue("SUDO_UID") != nil && error.isOutOfReach
            ? "\nsudo drops HF_ENDPOINT and https_proxy by default. To keep them, run: sudo "
                + "--preserve-env=HF_ENDPOINT,https_proxy bored ..." : ""
        return "\(error)\(sudoHint)"
    }
}
