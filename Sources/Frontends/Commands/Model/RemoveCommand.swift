import Circle
import Identity
import JSON
import MeshSession
import ModelManagement
import Platform
import Primitives
import Store
import Wire

/// `bored model remove`: removes a model, and the data that only that model uses, from the store.
enum RemoveCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "model remove", "remove a model from this computer's store", operands: "NAME",
        operandCount: 1...1,
        options: [
            .init(.everywhere, .flag, "delete it from all of your computers, like bored rm"),
            .data, .service, .config, .json,
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        guard !settings.flag(.everywhere) else { return try DeleteCommand.manage(settings) }
        let (target, name) = (try TargetDirectory(ofStore: settings), settings.operands[0])
        guard let (model, digests) = try target.find(name, settings) else {
            throw CommandError(
                "Model '\(name)' is not in the store. See bored model list, or use bored rm for "
                    + "another computer's."
            )
        }
        try target.remove(digests, settings)
        if settings.wantsJSON {
            Console.line(JSONLine(removed: digests).text)
        } else {
            for digest in digests { Console.line("removed \(model) \(digest)") }
        }
        let path = settings.isBesideService ? Installation.path : target.path
        let others = (DataDirectory.inventories(in: path)?.inventories ?? []).filter {
            $0.copy(of: digests[0]) != nil
        }
        let copies = others.compactMap { $0.copy(of: digests[0])?.hasPiece }
        let held = Set(copies.flatMap { pieces in pieces.indices.filter { pieces[$0] } })
        if let count = copies.first?.count, held.count < count, !settings.wantsJSON {
            Console.note(
                "(Your other computers have only parts of it, so it can't run until you pull or "
                    + "import it again. To delete those, run: "
                    + "bored rm \(shellQuoted(model)))"
            )
        } else if !others.isEmpty, !settings.wantsJSON {
            Console.note(
                "(It is still on \(others.map(\.name).joined(separator: ", ")). To delete it "
                    + "everywhere, run: bored rm \(shellQuoted(model)))")
        }
        return 0
    }
}

/// `bored rm`: deletes models from all of the user's computers.
enum DeleteCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "rm", "delete a model from all of your computers", operands: "MODEL...",
        operandCount: 1...100,
        options: OptionSpecification.circleVisit,
        notes: [
            "A computer that is offline deletes its copy when it returns.",
            "For a repository with an unfinished download, only that is discarded.",
            "exit codes: 0 deleted, 1 the model was not found, or a computer has kept it.",
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        let target = try TargetDirectory(ofStore: settings)
        var visit = try settings.visitFleet(with: try settings.askedStore())
        let fleet = try visit?.report() ?? FleetReport()
        if visit == nil, !settings.isGuest,
            try settings.followingLocalNode().swarm.isFleet
        {
            throw CommandError.noLocalNode
        }
        // A mistyped name stops the command before anything is deleted.
        let staging = try target.staging()
        let begun = settings.operands.filter { !staging.unfinishedDownloads(of: $0).isEmpty }
        let models = try settings.operands.filter { !begun.contains($0) }.map {
            try find($0, in: fleet, target, settings)
        }
        for source in begun {
            try staging.discardDownloads(of: source, into: target)
            var line = JSONLine()
            line.add("discarded", source)
            Console.line(
                settings.wantsJSON ? line.text : "Discarded the unfinished download of \(source).")
        }
        var keptOn: Set<String> = []
        for (name, digests) in models {
            var report = try visit?.delete(digests) ?? DeletionReport()
            try target.remove(digests, settings)
            // The local node may refuse what the store's owner has just done.
            let own = (try? settings.dataDirectory()).flatMap(settings.askedNode)?.id
            let ownName = fleet.snapshot.members.first { $0.inventory.node == own }?.inventory.name
            report.deletedOn += report.keptOn.filter { $0 == ownName }
            report.keptOn.removeAll { $0 == ownName }
            show(report, of: name, digests, settings)
            keptOn.formUnion(report.keptOn)
        }
        try visit?.leave()
        if fleet.snapshot.omittedCount > 0 {
            keptOn.insert("up to \(fleet.snapshot.omittedCount) more")
        }
        guard !keptOn.isEmpty else { return 0 }
        throw CommandError(
            "Not deleted on \(keptOn.sorted().joined(separator: ", ")). A computer refuses during "
                + "an import, under a policy, with --no-shared-models, or if it runs an older "
                + "release. Run bored model remove there.")
    }

    private static func find(
        _ word: String, in fleet: FleetReport, _ target: TargetDirectory, _ settings: Settings
    )
        throws -> (name: String, digests: [Digest])
    {
        guard !EmbeddedModel.isMeant(by: word) else {
            throw CommandError(
                "\(EmbeddedModel.name) is part of the program, and can't be deleted.")
        }
        var listed = fleet.models(meantBy: word).map(\.about)
        if listed.isEmpty { listed = fleet.lost.map(\.about).filter { $0.name == word } }
        guard listed.count < 2 else {
            let digests = listed.map(\.model.short).joined(separator: ", ")
            throw CommandError("Several models are named '\(word)'. Give one's digest: \(digests).")
        }
        guard
            let (name, digests) = try target.find(word, settings)
                ?? listed.first.map({ ($0.name, [$0.model]) })
        else {
            throw CommandError(
                settings.isGuest
                    ? TargetDirectory.ownersOnly
                    : "None of your computers has '\(word)'. See bored list.")
        }
        let earlier = fleet.earlier.filter { $0.name == name && !listed.isEmpty } + listed
        return (name, digests + Set(earlier.map(\.model)).subtracting(digests).sorted())
    }

    private static func show(
        _ report: DeletionReport, of name: String, _ digests: [Digest], _ settings: Settings
    ) {
        var line = JSONLine(removed: digests)
        line.add("deletedOn", report.deletedOn)
        line.add("pendingOn", report.pendingOn)
        line.add("keptOn", report.keptOn)
        guard !settings.wantsJSON else { return Console.line(line.text) }
        let places =
            report.deletedOn.isEmpty ? "" : " on " + report.deletedOn.joined(separator: ", ")
        if report.keptOn.isEmpty || !places.isEmpty { Console.line("Deleted \(name)\(places).") }
        for computer in report.pendingOn {
            Console.line("\(computer) is offline, and will delete its copy when it returns.")
        }
    }
}

extension TargetDirectory {
    fileprivate static let ownersOnly =
        "Only members of the group bored can delete this computer's models, or the fleet's."

    /// Runs `body` on each store that a command may change. Root has one of its own too.
    private func eachStore<Value>(_ settings: Settings, _ body: (ModelStore) throws -> Value) throws
        -> [Value]
    {
        let first = try change { directory in
            let store = ModelStore(visibleIn: directory)
            let own = store.lender.flatMap { $0.path == Installation.store.path ? nil : [$0] } ?? []
            return try ([ModelStore(in: directory)] + own).map(body)
        }
        guard isOfService, !settings.flag(.service) else { return first }
        return first + [try TargetDirectory(settings).change { try body(ModelStore(in: $0)) }]
    }

    /// Looks up a stored model. A name stands for its imports with and without a vision encoder.
    fileprivate func find(_ word: String, _ settings: Settings) throws -> (
        name: String, digests: [Digest]
    )? {
        let found = try eachStore(settings) { store -> (String, [Digest])? in
            guard let model = try store.model(named: word)?.manifest else {
                let damaged = ModelName.find(
                    word, among: store.damagedManifests(), by: { $0.record?.name ?? "" },
                    digest: \.model.description)
                return damaged.first.map { (word, [$0.model]) }
            }
            let pulled = store.currentModels().filter { other in
                ModelName.origin(word).map { $0 == store.origin(of: other.manifest.digest) } == true
            }
            guard pulled.count < 2 else {
                throw ModelManagementError.ambiguousName(word, matchCount: pulled.count)
            }
            let isDigest = ModelName.selects(word, digest: model.digest.description)
            return (
                model.name,
                [model.digest] + (isDigest ? [] : store.variants(of: model))
                    + store.earlierVersions(of: model.digest)
            )
        }.compactMap(\.self)
        if found.isEmpty, try change({ try ModelStore(visibleIn: $0).model(named: word) }) != nil {
            throw CommandError(Self.ownersOnly)
        }
        guard Set(found.map { $0.1[0] }).count < 2 else {
            throw ModelManagementError.ambiguousName(word, matchCount: found.count)
        }
        return found.first
    }

    fileprivate func remove(_ digests: [Digest], _ settings: Settings) throws {
        for digest in digests {
            try stopServing(digest)
            _ = try eachStore(settings) { if $0.contains(digest) { try $0.remove(digest) } }
        }
    }
}

extension JSONLine {
    fileprivate init(removed digests: [Digest]) {
        self.init()
        add("removed", digests[0].description)
        if digests.count > 1 { add("alsoRemoved", digests.dropFirst().map(\.description)) }
    }
}
