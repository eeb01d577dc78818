import Circle
import Platform
import Primitives
import Store
import Wire

extension OptionSpecification {
    /// The options of a command that reports on the user's computers.
    static let reporting: [OptionSpecification] = [
        .peers, .swarm, .data,
        .init(.wait, .value("SECONDS"), "how long to wait for a first response", standard: "5"),
        .config, .json,
    ]
}

/// `bored list`: lists the models on all of the user's computers.
enum FleetModelsCommand: Command {
    static let specification = CommandSpecification(
        "list", "list the models on all of your computers", options: OptionSpecification.reporting,
        notes: ["A model that is not loaded is loaded by the next request for it."])

    static func run(_ settings: Settings) throws -> Int32 {
        let listing = try settings.fleetListing()
        show(listing.models, settings)
        guard !settings.wantsJSON, settings.curatedSwarm == nil else { return 0 }
        if listing.computers.isEmpty {
            Console.note("(None of your computers runs a node. See bored status.)")
        }
        if let store = try? settings.askedStore(), store.path == Installation.store.path {
            for model in store.lender?.models() ?? []
            where model.isKept
                && Installation.store.model(model.manifest.digest)?.hasAllPieces != true
            {
                let name = shellQuoted(model.manifest.name)
                Console.note(
                    "(\(name) is in your home directory. To share it, run: bored pull \(name))")
            }
        }
        noteUnfinishedDownloads(settings)
        return 0
    }

    /// Points out the disk space that no listed model accounts for.
    private static func noteUnfinishedDownloads(_ settings: Settings) {
        guard !settings.isGuest, let directory = try? settings.dataDirectory(),
            let store = try? settings.askedStore()
        else { return }
        let paths = [directory.path + "/downloads", store.path + "/imports"]
            .filter { !Files.list($0).isEmpty }.map(shellQuoted)
        guard !paths.isEmpty else { return }
        Console.note(
            "(A download is unfinished. To resume it, run its bored pull again. To discard it, "
                + "give its repository to bored rm, or run: rm -r \(paths.joined(separator: " ")))"
        )
    }

    static func show(_ models: [FleetListing.Model], _ settings: Settings) {
        let lines = settings.wantsJSON ? models.map(\.json) : FleetListing.table(of: models)
        for line in lines { Console.line(line) }
    }
}

/// `bored ps`: lists the models that are in memory.
enum LoadedModelsCommand: Command {
    static let specification = CommandSpecification(
        "ps", "list the models that are loaded", options: OptionSpecification.reporting)

    static func run(_ settings: Settings) throws -> Int32 {
        let (listing, states) = (try settings.fleetListing(), ["pinned", "loaded", "loading"])
        FleetModelsCommand.show(listing.models.filter { states.contains($0.state) }, settings)
        for model in listing.models where !states.contains(model.state) && !settings.wantsJSON {
            let holders = listing.computers.filter {
                $0.loaded.contains { $0.name == model.name }
            }
            guard !holders.isEmpty, !model.isBuiltIn else { continue }
            let name = shellQuoted(model.name)
            Console.note(
                "(Parts of \(name) are loaded on \(holders.map(\.name).joined(separator: ", ")). "
                    + "To free their memory, run: bored stop \(name))")
        }
        return 0
    }
}

/// `bored show`: describes a model on any of the user's computers.
enum ShowCommand: Command {
    static let specification = CommandSpecification(
        "show", "describe a model, and say which computers have it", operands: "MODEL",
        operandCount: 1...1,
        options: OptionSpecification.reporting,
        notes: ["For its architecture, see bored model info."])

    static func run(_ settings: Settings) throws -> Int32 {
        let (listing, word) = (try settings.fleetListing(), settings.operands[0])
        let stored = try settings.askedStore().model(named: word)
        let found = [stored?.manifest.digest.description, word].compactMap {
            $0.flatMap(listing.models.model)
        }
        guard let model = found.first else { return try InfoCommand.run(settings) }
        let holders = listing.computers.flatMap { computer in
            computer.loaded.filter { $0.name == model.name }
                .map { "\(computer.name) (layers \($0.lower)-\($0.upper - 1))" }
        }
        let rows =
            [
                ["name", model.name], ["digest", model.digest],
                ["kind", model.kind + (model.acceptsImages ? ", with images" : "")],
                ["size", "\(sizeText(model.byteCount)), \(counted(model.layerCount, "layer"))"],
                ["context", counted(model.contextLength, "token")],
                ["state", model.explainedState],
                ["stored on", model.places],
                ["loaded on", FleetListing.listed(holders)],
            ] + reasons(for: model, in: listing) + (stored?.record.map(Self.rows) ?? [])
        Console.line(settings.wantsJSON ? model.json : columns(rows).joined(separator: "\n"))
        return 0
    }

    /// A row for each reason for which computers have layers of a model loaded.
    private static func reasons(for model: FleetListing.Model, in listing: FleetListing)
        -> [[String]]
    {
        ClaimReason.allCases.compactMap { reason in
            let names = listing.computers.filter {
                $0.loaded.contains { $0.name == model.name && $0.claim == reason }
            }.map(\.name)
            return names.isEmpty
                ? nil : ["because", "\(reason.explanation) (\(FleetListing.listed(names)))"]
        }
    }

    private static func rows(_ record: ModelRecord) -> [[String]] {
        let source = record.source.commit.isEmpty ? "" : record.source.name
        return [
            ["source", source], ["revision", record.source.commit], ["sampling", record.sampling],
        ].filter { !$0[1].isEmpty }
    }
}

extension ClaimReason {
    fileprivate var explanation: String {
        switch self {
        case .configured: "the node's settings name it"
        case .policy: "the fleet's policy lists it"
        case .catalog: "the swarm's catalog lists it"
        case .formerPolicy: "the fleet's previous policy listed it, and it is still needed"
        case .pinned: "it is pinned"
        case .layout: "a request has laid it out this way"
        case .update: "it replaces an earlier version"
        case .requested: "a request has asked for it"
        case .owner, .standIn: "a program on the same computer has used it"
        }
    }
}
