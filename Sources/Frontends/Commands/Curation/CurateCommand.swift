import Discovery
import Glibc
import Identity
import JSON
import Membership
import MeshSession
import ModelManagement
import Networking
import Platform
import Policies
import Primitives
import Runtime
import Store
import Wire

/// `bored curate`: creates a curated swarm, or replaces its catalog.
enum CurateCommand: ModelManagingCommand {
    static let specification = CommandSpecification(
        "curate", "start a swarm that anyone can join, or change its models",
        operands: "[REPOSITORY...]", operandCount: 0...Limits.modelsPerNode,
        options: [
            .init(
                .minVersion, .value("X.Y.Z"),
                "oldest release that may serve (default: at first, this one)"),
            .init(
                .address, .list("HOST[:PORT]"),
                "DNS name or IP address of a node, to put in the code",
                variable: "addresses"),
            .init(
                .replaceKey, .flag, "sign with a new key, so that earlier backups can't sign",
                variable: "curate-replace-key"),
            .init(
                .close, .flag, "remove all models, and tell volunteers to leave",
                variable: "curate-close"),
            .init(.dryRun, .flag, "show what would change, and sign nothing"),
            .init(
                .force, .flag, "sign even if no other node of the swarm responds",
                variable: "curate-force"),
            .init(.yes, .flag, "lend this computer and accept the change without being asked"),
            .data, .config, .json,
        ],
        notes: [
            "It prints a code that may be published, and this computer joins. The repositories, "
                + "written as for bored pull, replace the whole catalog. Without any, the "
                + "models stay.",
            "exit codes: 0 success, 1 failure, 2 signed, but no node has the catalog yet.",
        ])

    static func manage(_ settings: Settings) throws -> Int32 {
        let computer = try settings.computer()
        let (version, given) = (try minimumVersion(settings), try peers(settings))
        guard settings.operands.isEmpty || !settings.flag(.close) else {
            throw UsageError("--close removes all models, so name no repository.")
        }
        guard computer.isRunning else { throw CommandError.noLocalNode }
        let path = try settings.dataDirectory().file("curator")
        let joined = computer.curated.invitation
        try Curator.checkKey(in: path, joined: joined?.swarm, mayFound: !settings.operands.isEmpty)
        let directory = try DataDirectory(path)
        let lock = try directory.lock(otherwise: "Another bored curate is running. Wait for it.")
        var curator = try Curator(in: directory, joined: joined?.swarm)
        let peers = given.isEmpty ? (joined ?? directory.invitation)?.peers ?? [] : given
        var code = Invitation(
            swarm: .curated(curator.swarm), addresses: peers.compactMap { PeerAddress($0) })
        code.hosts = peers.filter(Invitation.isHost)
        let visit = CuratorVisit(code: code, computer: computer, settings: settings)
        let isNew = curator.policy == nil && joined == nil
        if joined == nil { try enter(visit, as: curator) }
        let swarm = isNew ? nil : try look(visit, for: &curator)
        let change = CatalogChange(
            old: curator.catalog, new: try draft(for: curator, version, settings), swarm: swarm)
        for line in change.preview { Console.note(TerminalText.shown(line)) }
        if settings.flag(.replaceKey) { Console.note("Replaces the curator's key.") }
        guard !settings.flag(.dryRun) else {
            if settings.wantsJSON { show(code, change, settings) }
            Console.note("(Nothing was signed.)")
            return 0
        }
        try confirm(change, settings)
        // A download or a question can take hours.
        guard try !curator.catchUp(with: visit.localPolicy) else { throw CuratorVisit.overtaken }
        let policy = try curator.sign(change.new, replacingKey: settings.flag(.replaceKey))
        try directory.keep(code)
        if isNew { try computer.change(.join(code)) }
        show(code, change, settings)
        if isNew || settings.flag(.replaceKey) {
            Console.note("(Back up \(directory.path) now. Only its key can change the catalog.)")
        }
        if isNew || settings.flag(.force) { try curator.note(follower: visit.node?.id) }
        try visit.deliver(policy)
        // New addresses restart the node, so they come last.
        try computer.change(.join(code))
        _ = consume lock
        return 0
    }

    /// Asks for the owner's consent. If the swarm exists, the computer joins, in order to find it.
    private static func enter(_ visit: CuratorVisit, as curator: Curator) throws {
        let (settings, exists) = (visit.settings, curator.policy != nil)
        guard exists || !settings.operands.isEmpty else { throw Curator.noCatalog }
        if settings.flag(.dryRun) {
            guard exists else { return }
            throw CommandError(
                "This computer has to be in the swarm to see its catalog. Run bored curate without "
                    + "arguments first.")
        }
        try CuratedMembership.prepare(visit.computer, for: visit.code.swarm, settings) { nil }
        guard exists else { return }
        try curator.note(follower: nil)
        try visit.computer.change(.join(visit.code))
    }

    /// Throws if the command would sign a catalog without knowing the newest one, or can't sign.
    private static func look(_ visit: CuratorVisit, for curator: inout Curator) throws
        -> HealthReport?
    {
        let (settings, known) = (visit.settings, curator.policy)
        let signs =
            !settings.operands.isEmpty || settings.isSet(.minVersion) || settings.flag(.close)
            || settings.flag(.replaceKey)
        let needsSwarm = signs && !settings.flag(.force)
        Console.note("(Asking the swarm for its catalog.)")
        Console.flush()
        let swarm = try visit.look(for: &curator, isPatient: needsSwarm)
        if curator.policy != known {
            Console.note("(It has a newer one, which was signed with another copy of the key.)")
        }
        do { _ = try curator.currentKeys() } catch {
            if signs { throw error }
            Console.note("(\(error))")
        }
        guard swarm == nil else { return swarm }
        let silence = "No other node of the swarm responds, so its newest catalog is unknown."
        // A new key that only this computer knows would split the swarm at the next catalog.
        guard !settings.flag(.replaceKey) else {
            throw CommandError("\(silence) Replace the key when one does.")
        }
        guard !needsSwarm else {
            throw CommandError(
                "\(silence) Try again later, or add --force to build on this computer's copy.")
        }
        Console.note("(\(silence))")
        return nil
    }

    private static func draft(
        for curator: Curator, _ version: SoftwareVersion?, _ settings: Settings
    )
        throws -> CuratedCatalog
    {
        var catalog = curator.catalog
        guard curator.policy != nil || !settings.operands.isEmpty else { throw Curator.noCatalog }
        catalog.minimumVersion =
            version ?? (curator.policy == nil ? .current() : catalog.minimumVersion)
        if settings.flag(.close) { catalog.models = [] }
        if !settings.operands.isEmpty {
            catalog.models = try CatalogImport.models(
                settings, after: catalog, in: curator.directory)
        }
        return catalog
    }

    /// A script may replace models unasked, since their layers stay, but not with ones that the
    /// swarm can't hold.
    private static func confirm(_ change: CatalogChange, _ settings: Settings) throws {
        guard !settings.flag(.yes), change.isLoss || change.shortage != nil else { return }
        if isatty(STDIN_FILENO) == 1 { return try CuratedMembership.confirm("Sign this catalog?") }
        guard change.isLoss, change.shortage != nil || change.new.isClosed else { return }
        throw CommandError("Nothing has changed. To sign this catalog, add --yes.")
    }

    /// The values of `--address`: IP addresses and DNS names, each with a port.
    private static func peers(_ settings: Settings) throws -> [String] {
        let texts = settings.list(.address).flatMap { $0.split(separator: ",") }.map { typed in
            let text = String(typed).trimmingSpaces.lowercased()
            let hasPort = text.contains(":") && !text.hasSuffix("]")
            return (hasPort ? text : text + ":7778").replacing(".:", with: ":")
        }
        guard texts.count <= 16, texts.count(where: Invitation.isHost) <= Invitation.hostLimit
        else {
            throw UsageError(
                "--address takes at most 16 addresses, and \(Invitation.hostLimit) may be names.")
        }
        for text in texts {
            let isRemote = PeerAddress(text).map { !$0.isUnspecified && !$0.isLoopback }
            guard isRemote ?? Invitation.isHost(text) else {
                throw UsageError(
                    "--address takes a host that others can reach, such as swarm.example.org or "
                        + "203.0.113.7:7778, not '\(text)'. A name has only ASCII letters, digits, "
                        + "hyphens and dots.")
            }
            do { _ = try PeerName(text).addresses() } catch { Console.note("Warning: \(error).") }
            if text.hasSuffix(":7777") {
                Console.note("Warning: a computer serves a curated swarm on port 7778 by default.")
            }
        }
        return texts
    }

    private static func minimumVersion(_ settings: Settings) throws -> SoftwareVersion? {
        guard let text = settings.string(.minVersion) else { return nil }
        let parts = text.trimmingSpaces.drop { $0 == "v" }.split(
            separator: ".", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { UInt8($0) }
        guard parts.count == 3, numbers.count == 3,
            !SoftwareVersion.current().numbers.lexicographicallyPrecedes(numbers)
        else {
            throw UsageError(
                "--min-version takes a release up to this one, \(Program.version), not '\(text)'.")
        }
        return SoftwareVersion(numbers[0], numbers[1], numbers[2])
    }

    // MARK: results

    private static func show(_ code: Invitation, _ change: CatalogChange, _ settings: Settings) {
        let catalog = change.new
        let rows = catalog.models.map {
            [$0.manifest.name, $0.manifest.digest.description, $0.source]
        }
        guard settings.wantsJSON else {
            guard !catalog.isClosed else {
                return Console.line("The swarm is closed. To reopen it, name its models.")
            }
            for row in rows { Console.note("\(row[0]) from \(row[2])") }
            let peers = code.peers.isEmpty ? "none" : code.peers.joined(separator: ", ")
            Console.note("Addresses in the code: \(peers)")
            Console.note(
                "Anyone with version \(catalog.minimumVersion) or later can run bored join with "
                    + "this code:"
            )
            return Console.line(code.text)
        }
        var line = JSONLine()
        line.add("invitation", code.text)
        line.add("swarm", code.swarm.name)
        line.add("addresses", code.peers)
        line.add("minVersion", catalog.minimumVersion.release)
        line.add(
            "models",
            rows.map { row -> JSONLine in
                var object = JSONLine()
                for (key, value) in zip(["name", "digest", "source"], row) {
                    object.add(key, value)
                }
                return object
            })
        line.add("removed", change.removed.map(\.source))
        Console.line(line.text)
    }
}
