import Downloads
import Glibc
import Membership
import ModelManagement
import Platform
import Primitives
import Store
import Wire

/// `bored run`: chats or answers one prompt, with the operands and habits of `ollama run`.
enum RunCommand: ModelManagingCommand {
    static let specification: CommandSpecification = {
        var command = CommandSpecification(
            "run", "chat with a model, or give it one prompt", operands: "[MODEL] [PROMPT...]",
            operandCount: 0...Int.max,
            notes: [
                "MODEL is a name from bored list or ollama list, a file, or a Hugging Face "
                    + "repository, which is downloaded first. Piped input is added to the prompt. "
                    + "Without either, a chat begins. Without MODEL, put the prompt in quotes.",
                "exit codes: 0 success, 1 no response, 64 usage error, 130 interrupted.",
            ])
        command.options = ChatCommand.specification.options
        return command
    }()

    static func manage(_ settings: Settings) throws -> Int32 {
        let isPiped = isatty(STDIN_FILENO) == 0
        let word = try settings.operands.first.flatMap { try isPrompt($0, settings) ? nil : $0 }
        let parts = [
            settings.operands.dropFirst(word == nil ? 0 : 1).joined(separator: " "),
            isPiped ? try TextFile.read("-") : "",
        ]
        .filter { !$0.trimmingSpaces.isEmpty }
        guard !isPiped || !parts.isEmpty else {
            throw UsageError("Without a terminal, bored run needs a prompt: bored run MODEL PROMPT")
        }
        return try ChatCommand.run(
            settings, model: try word.map { try name(of: $0, settings) },
            message: parts.isEmpty ? nil : parts.joined(separator: "\n\n"))
    }

    /// Whether the only operand is a prompt for the default model. A mistyped name or path must
    /// remain an error, so the operand has to read like a sentence, or have a model
    /// chosen for it by `--model` or `--continue`.
    private static func isPrompt(_ word: String, _ settings: Settings) throws -> Bool {
        let isSentence =
            word.trimmingSpaces.contains(where: \.isWhitespace)
            || !word.contains("/") && word.contains(where: "?!？！。，".contains)
        let isPath =
            ["/", "./", "../", "~/"].contains(where: word.hasPrefix) || word.hasSuffix(".gguf")
        let hasModel = settings.typedNames.contains(.model) || settings.flag(.continue)
        guard settings.operands.count == 1, !isPath, !ModelReference.isLocal(word),
            isSentence || hasModel && !word.contains("/")
        else { return false }
        guard ModelStore.isUsableName(word) else { return true }
        return try !EmbeddedModel.isMeant(by: word)
            && settings.askedStore().model(named: word) == nil
            && (settings.flag(.alone)
                || (try? settings.fleetListing())?.models.model(meantBy: word) == nil)
    }

    /// Whether a word is no model of the user's, but one that Ollama has or one with a tag.
    private static func isOllamaName(_ word: String, _ settings: Settings) throws -> Bool {
        let hasTag =
            word.contains(":") && !word.lowercased().hasSuffix(":latest")
            && settings.mesh.peers.isEmpty
        guard hasTag || OllamaModel(word, environment: environmentValue) != nil,
            !ModelReference.isLocal(word), try settings.askedStore().model(named: word) == nil
        else { return false }
        return settings.flag(.alone)
            || (try? settings.fleetListing())?.models.model(meantBy: word) == nil
    }

    /// The name of a model in the fleet, after importing a file or downloading a repository.
    private static func name(of word: String, _ settings: Settings) throws -> String {
        guard
            try settings.curatedSwarm != nil || settings.isUnknownRepository(word)
                || isOllamaName(word, settings)
        else {
            return try settings.askedStore().nameOfModel(
                word, keys: settings.dataDirectory().manifestKeys())
        }
        if let name = try settings.nameOfModel(pulledElsewhere: word) { return name }
        let target = try TargetDirectory(ofStore: settings)
        return try GetCommand.download(word, into: target, mayUpdate: false, settings).manifest.name
    }
}
