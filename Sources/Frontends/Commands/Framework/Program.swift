import Glibc
import Identity
import Membership
import Platform
import Primitives

/// A command failure, with a message for the user and the process's exit code.
struct CommandError: Error, CustomStringConvertible {
    var description: String
    var exitCode: Int32 = 1

    init(_ sentence: String, exitCode: Int32 = 1) {
        description = sentence
        self.exitCode = exitCode
    }
}

/// Thrown by a node or server that has shut down in order to start again, as in another swarm.
struct Restart: Error {}

/// A subcommand of `bored`.
protocol Command: SendableMetatype {
    /// The CLI command's name, operands and options, from which its parser, help text, man page and
    /// completions are derived.
    static var specification: CommandSpecification { get }
    /// Runs the CLI command with its parsed options, and returns the process's exit code.
    static func run(_ settings: Settings) throws -> Int32
}

/// The CLI entry point, which dispatches the arguments to a command.
public enum Program {
    /// All subcommands of `bored`, in the order that `bored help all` lists them.
    static let commands: [any Command.Type] = [
        RunCommand.self, PullCommand.self, FleetModelsCommand.self, LoadedModelsCommand.self,
        ShowCommand.self, StopCommand.self, DeleteCommand.self, StatusCommand.self,
        JoinCommand.self,
        LeaveCommand.self, RevokeCommand.self, DemoCommand.self, PromptCommand.self,
        ChatCommand.self, BatchCommand.self,
        JobRunCommand.self, JobListCommand.self, JobFollowCommand.self, JobCancelCommand.self,
        TrainCommand.self,
        ServeCommand.self, LaunchCommand.self, PageCommand.self, NodeCommand.self,
        InviteCommand.self, CurateCommand.self,
        APIKeyAddCommand.self, APIKeyListCommand.self, APIKeySetCommand.self,
        APIKeyRotateCommand.self, APIKeyRevokeCommand.self,
        FleetNewCommand.self, FleetInviteCommand.self, FleetAdmitCommand.self,
        FleetTokenCommand.self, FleetDelegateCommand.self, FleetAcceptCommand.self,
        FleetRenewCommand.self,
        FleetJoinCommand.self, FleetLeaveCommand.self, FleetListCommand.self, FleetSetCommand.self,
        FleetApplyCommand.self, FleetPolicyCommand.self, FleetRollbackCommand.self,
        FleetRendezvousCommand.self,
        FleetStatusCommand.self,
        FleetRevokeCommand.self,
        FleetCollectCommand.self, FleetExportCommand.self, FleetImportCommand.self,
        FleetStatementCommand.self, FleetAdjustCommand.self, FleetVerifyCommand.self,
        FleetBackupCommand.self, FleetRestoreCommand.self,
        ServiceSetCommand.self, ServiceUnsetCommand.self, ServiceShowCommand.self, LogsCommand.self,
        PresenceCommand.self, EarningsCommand.self,
        PauseCommand.self, ResumeCommand.self, CountersCommand.self, HealthCommand.self,
        DoctorCommand.self, ClearCacheCommand.self, DevicesCommand.self, ImportCommand.self,
        GetCommand.self,
        PlanCommand.self,
        ListCommand.self, MoveCommand.self, ExportCommand.self,
        LoadCommand.self, UnloadCommand.self, RemoveCommand.self, InfoCommand.self,
        LogitsCommand.self, GenerateCommand.self, PerplexityCommand.self, TokenizeCommand.self,
        RenderCommand.self, EmbedCommand.self, RerankCommand.self, KeyCommand.self,
        AuditCommand.self,
        BenchCommand.self,
        SimulateCommand.self, HelpCommand.self,
    ]

    public static var specifications: [CommandSpecification] { commands.map { $0.specification } }

    static let about =
        "BoredMesh: peer-to-peer LLM inference on idle computers."

    /// Runs the command given by the process's arguments and returns the exit code.
    ///
    /// - Parameter commit: the program's Git commit; empty if it is unknown.
    public static func run(commit: String) -> Int32 {
        Console.fillClosedDescriptors()
        for index in 1..<max(1, Int(CommandLine.argc)) {
            // The arguments are null-terminated and live as long as the process.
            if let word = unsafe CommandLine.unsafeArgv[index],
                unsafe String(validatingCString: word) == nil
            {
                Console.fail(UsageError("Argument \(index) is not valid UTF-8."))
                Console.flush()
                return UsageError.exitCode
            }
        }
        return run(Array(CommandLine.arguments.dropFirst()), commit: commit)
    }

    /// Runs the `bored` subcommand that the arguments name, prints any error, and returns the exit
    /// code.
    public static func run(_ arguments: [String], commit: String = "") -> Int32 {
        defer { Console.flush() }
        do {
            let code = try dispatch(arguments, commit: commit)
            Console.flush()
            if let reason = Console.failure {
                throw CommandError("Cannot write the output: \(reason).")
            }
            return code
        } catch is Restart {
            Console.flush()
            do { try ChildProcess.restartSelf() } catch { Console.fail(error) }
            return 1
        } catch let error as UsageError {
            Console.fail(error)
            return UsageError.exitCode
        } catch let error as MembershipError {
            Console.fail(error == .needsRoot ? TargetDirectory.needsRoot as any Error : error)
            return switch error {
            case .usage, .administratorCode: UsageError.exitCode
            default: 1
            }
        } catch let error as CommandError {
            Console.fail(error)
            return error.exitCode
        } catch {
            Console.fail(error)
            return 1
        }
    }

    private static func dispatch(
        _ arguments: [String], commit: String, detail: Help.Detail = .brief
    ) throws -> Int32 {
        guard let first = arguments.first, first != "--help", first != "-h" else {
            Console.out(Help.front)
            return 0
        }
        if first == "ls" { return try dispatch(["list"] + arguments.dropFirst(), commit: commit) }
        if first == "help", arguments.count == 2, let text = Help.text(ofTopic: arguments[1]) {
            Console.out(text)
            return 0
        }
        if first == "--version" || first == "-v" {
            Console.line("bored \(version)" + (commit.isEmpty ? "" : " (\(commit))"))
            if DebugBuild.isRunning { Console.note(DebugBuild.warning) }
            return 0
        }
        // `bored help prompt` is `bored prompt --help` in full.
        if first == "help", arguments.count > 1, !arguments[1].hasPrefix("-") {
            return try dispatch(arguments.dropFirst() + ["--help"], commit: commit, detail: .full)
        }
        // Some command names have two words, such as `model import`.
        let group = specifications.filter { $0.name.hasPrefix(first + " ") }
        if !group.isEmpty, arguments.count == 1 || arguments[1].hasPrefix("-") {
            Console.out(Help.overview(group, about: about))
            return arguments.count == 1 ? UsageError.exitCode : 0
        }
        let name = group.isEmpty ? first : first + " " + arguments[1]
        let specification = try Help.command(name, among: specifications)
        var settings = try Settings(
            specification, arguments: Array(arguments.dropFirst(group.isEmpty ? 1 : 2)),
            environment: environmentValue, readFile: { try? FileBytes.read($0) })
        settings.software = .current(commit: commit)
        if settings.wantsHelp {
            Console.out(
                Help.text(of: specification, isatty(STDOUT_FILENO) == 1 ? detail : .listing))
            return 0
        }
        guard let command = commands.first(where: { $0.specification.name == name }) else {
            preconditionFailure("every specification belongs to a command")
        }
        return try command.run(settings)
    }

    static let version = SoftwareVersion.current().release
}
