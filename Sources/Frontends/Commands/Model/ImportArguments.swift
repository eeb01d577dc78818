import Identity
import Membership
import ModelManagement
import Platform
import Store

/// The options by which a command says how to store a model.
extension OptionSpecification {
    static let adapter = OptionSpecification(
        .adapter, .value("ADAPTER"),
        "merge a LoRA adapter: a PEFT directory, a GGUF file or a Hugging Face repository")
    static let textOnly = OptionSpecification(
        .textOnly, .flag, "leave out the vision encoder, so that older nodes can serve the model")
    static let projector = OptionSpecification(
        .mmproj, .value("FILE"),
        "the vision encoder of a GGUF model (default: the mmproj file beside it)")
    static let compatible = OptionSpecification(
        .compatible, .flag,
        "expand newer quantizations so that older nodes can serve the model; implies --text-only")
    static let spread = OptionSpecification(
        .spread, .flag,
        "store the layers across your computers (default: only if this disk is too small)")
}

extension ImportOptions {
    init(_ settings: Settings) throws {
        self.init()
        name = settings.string(.name)
        (adapter, projector) = (settings.string(.adapter), settings.string(.mmproj))
        (isTextOnly, isCompatible) = (settings.flag(.textOnly), settings.flag(.compatible))
        spreads = settings.flag(.spread)
        guard includesVision || projector == nil else {
            throw UsageError("--mmproj can't be combined with --text-only or --compatible.")
        }
    }
}

extension Settings {
    /// An importer with a command's options, which prints its progress.
    ///
    /// - Parameter name: The stored model to update, whose pieces have just been hashed.
    func importer(
        into target: TargetDirectory, as name: String? = nil, isDownload: Bool,
        mayUpdate: Bool = true
    ) throws -> ModelImporter {
        var options = try ImportOptions(self)
        options.mayUpdate = mayUpdate
        if let name { (options.name, options.isVerified) = (name, true) }
        let printer = ImportPrinter(self, reportsConversion: !isDownload && options.adapter == nil)
        return ModelImporter(
            options: options, into: target, isCanceled: { Interruption.hasCome },
            report: printer.show)
    }
}

extension TargetDirectory: ImportDestination {

    func visitCircle(from directory: DataDirectory) throws -> CircleVisit {
        try Settings(
            LoadCommand.specification, arguments: Self.meshArguments(directory) + ["MODEL"],
            environment: environmentValue, readFile: SwarmChoice.localFile
        ).visitCircle(importingInto: ModelStore(in: directory))
    }

    func visitHome(from directory: DataDirectory, isBrief: Bool) throws -> CircleVisit? {
        let settings = try Settings(
            LoadCommand.specification,
            arguments: Self.meshArguments(directory) + (isBrief ? ["--wait", "2"] : []) + ["MODEL"],
            environment: environmentValue, readFile: SwarmChoice.localFile)
        guard !settings.swarm.isFleet || settings.mesh.isHome else { return nil }
        return try settings.visitFleet(with: ModelStore(in: directory))
    }

    func meshCapacity(from directory: DataDirectory) throws -> MeshCapacity {
        let settings = try Settings(
            PlanCommand.specification,
            arguments: Self.meshArguments(directory) + ["--wait", "2", "SOURCE"],
            environment: environmentValue, readFile: { try? FileBytes.read($0) })
        return try settings.meshCapacity(isAlone: settings.flag(.alone))
    }

    /// The options with which a command reaches the mesh of a data directory's node.
    private static func meshArguments(_ directory: DataDirectory) -> [String] {
        (directory.isDefault ? [] : ["--data", directory.path]) + ["--no-local-discovery"]
            + (directory.runningNode().map { ["--swarm", $0.swarm.name] } ?? [])
    }
}
