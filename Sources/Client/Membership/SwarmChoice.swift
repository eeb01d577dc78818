import Discovery
import Identity
import Mailboxes
import Networking
import Platform
import Primitives
import Store

/// What a user has told a process about its swarm. Where they have said nothing, it is in the one
/// that its data directory has joined, or else in the installed service's.
public struct SwarmChoice: Sendable {
    public enum Role: Sendable { case node, server, command }

    /// Returns a file's contents, or nil if this user cannot read it.
    public typealias FileReader = (String) -> [UInt8]?

    /// Stands for the code of the curated swarm that this computer has joined.
    private static let curatedWord = "curated"

    public var role = Role.command
    public var swarmName: String?
    public var fleetKey: String?
    /// A later code replaces an earlier one, but a node takes a curated swarm's beside another.
    public var codes: [String] = []
    public var peers: [String] = []
    public var isAlone = false
    /// The data directory that the user has named.
    public let data: String?
    private let directory: String
    /// The units of the installed services set this.
    private let closesByDefault: Bool

    public init(data: String?, environment: (String) -> String?) {
        closesByDefault = environment("BORED_CLOSED") == "1"
        (self.data, directory) = (data, data ?? DataDirectory.defaultPath(environment: environment))
    }

    public static func localFile(_ path: String) -> [UInt8]? { try? FileBytes.read(path) }

    /// Works out the swarm, and how to get into it.
    public func resolve(_ readFile: FileReader = localFile) throws(MembershipError) -> ResolvedSwarm
    {
        // A path containing `#` stands for several.
        let isOneDirectory = !directory.isEmpty && !directory.contains("#")
        let saved = isOneDirectory ? AccessAudit(of: directory, readFile) : nil
        var result = try resolve(saved: saved?.code, readFile)
        if let saved, let fault = closure(in: saved, given: result.givenCode) {
            guard role != .command || swarmName == nil && fleetKey == nil && peers.isEmpty else {
                throw .usage(fault.sentence + " " + fault.remedy)
            }
            let lentTo = result.lentTo
            result = ResolvedSwarm(peers: [], data: data)
            (result.closure, result.lentTo) = (fault, lentTo)
        }
        result.isClosedByDefault = closesByDefault && !DataDirectory.wasLeftOpen(in: directory)
        return result
    }

    /// The damage that keeps a process from its swarm. The name of an open swarm needs no file, and
    /// a command that is given a code is only a visitor.
    private func closure(in saved: AccessAudit, given code: Invitation?) -> AccessFault? {
        if let code { return role == .command ? nil : saved.closure(despite: code) }
        return swarmName.map { Swarm(name: $0).isFleet } ?? true ? saved.closure : nil
    }

    private func resolve(saved: Invitation?, _ readFile: FileReader) throws(MembershipError)
        -> ResolvedSwarm
    {
        var result = ResolvedSwarm(peers: peers, data: data)
        let lines = codes.last == "" ? [] : codes.filter { !$0.isEmpty }
        for line in lines.suffix(role == .node ? .max : 1) {
            let code = try read(line)
            if code.curatedSwarm == nil { result.code = code } else { result.lentTo = code }
        }
        if role != .node, let code = result.lentTo { return try client(ofCurated: code) }
        let named = try namedSwarm()
        guard let code = result.code else {
            try follow(saved, or: named, into: &result, readFile)
            // Other processes go through the local node.
            if role == .node, peers.isEmpty { result.peers = result.code?.peers ?? [] }
            return result
        }
        if let named, named != code.swarm {
            throw .usage(
                "The invite code is for swarm '\(code.swarm)', but --swarm is '\(named)'. Omit one "
                    + "of them.")
        }
        (result.swarm, result.isCodeGiven) = (code.swarm, true)
        (result.peers, result.isVisitor) = (peers + code.peers, role == .command)
        return result
    }

    private func read(_ line: String) throws(MembershipError) -> Invitation {
        guard line.trimmingSpaces.lowercased() == Self.curatedWord else {
            return try Invitation(typed: line)
        }
        guard let code = curatedFiles.compactMap(\.invitation).first else {
            throw .usage("This computer is in no curated swarm. Run bored join CODE first.")
        }
        return code
    }

    private func namedSwarm() throws(MembershipError) -> Swarm? {
        let named = swarmName.map(Swarm.init(name:))
        if let named, !named.isFleet, !(1...64).contains(named.name.utf8.count) {
            throw .usage("--swarm takes a name of 1 to 64 bytes.")
        }
        guard let fleetKey else { return named }
        let fleet = Swarm(name: "fleet:" + fleetKey.trimmingSpaces.lowercased())
        guard fleet.isFleet, named ?? fleet == fleet else {
            throw .usage(
                "--fleet takes the 64-digit key from bored fleet list, and cannot be combined "
                    + "with --swarm.")
        }
        return fleet
    }

    // MARK: what the computer has joined

    private func follow(
        _ saved: Invitation?, or named: Swarm?, into result: inout ResolvedSwarm,
        _ readFile: FileReader
    ) throws(MembershipError) {
        var swarm = named
        defer { result.swarm = result.code?.swarm ?? swarm ?? .public }
        // An open swarm's name is all that it takes.
        guard named?.isFleet != false else { return }
        let isService = directory == Installation.path
        // The API server reads the node's settings itself, because it may start first.
        if isService, role != .node, named == nil, !isAlone,
            let configured = try ServiceFollowing.configured(readFile)
        {
            swarm = configured.swarm
            if configured.admitsToFleet { return result.code = configured }
        }
        if let saved, swarm ?? saved.swarm == saved.swarm {
            return result.code = saved
        }
        guard !isService, !isAlone else { return }
        if data == nil, swarm == nil { swarm = try ServiceFollowing.swarm(readFile) }
        if let swarm, let shared = ServiceFollowing.credentials(for: swarm, readFile) {
            (result.code, result.nonce) = (shared.invitation, shared.nonce)
        }
    }

    // MARK: curated swarms

    private var curatedFiles: [CuratedSwarmFiles] {
        ([directory] + (data == nil ? [Installation.path] : [])).map(CuratedSwarmFiles.init)
    }

    /// A curated swarm's client gets a data directory of its own, so that it can't offer the
    /// household's models to strangers, or take theirs for its own.
    private func client(ofCurated code: Invitation) throws(MembershipError) -> ResolvedSwarm {
        guard swarmName == nil, fleetKey == nil, let curator = code.curatedSwarm?.curator else {
            throw .usage("--join names a curated swarm, so omit --swarm and --fleet.")
        }
        let own = curatedFiles.first { $0.node?.swarm == code.swarm }
        let folder = directory.isEmpty ? "" : "\(directory)/curated-clients/\(curator)"
        let earlier = folder.isEmpty ? nil : CuratedSwarmFiles.substitutes(in: folder)
        let known = own?.substitutes ?? own?.node.map { [$0.reachableAddress] } ?? earlier ?? []
        let addresses = known + code.addresses.filter { !known.contains($0) }
        // A server resolves the names again later. No command should wait for a broken DNS.
        let needsNames = addresses.isEmpty || role == .server
        let hosts = needsNames ? code.hosts : code.hosts.filter(Self.resolvesQuickly)
        var result = ResolvedSwarm(
            peers: peers + addresses.map(\.description) + hosts, data: folder)
        guard !result.peers.isEmpty else {
            let isJoined = curatedFiles.contains { $0.invitation?.swarm == code.swarm }
            throw .usage(
                "This swarm's code has no address, so only a running node can find it. Run "
                    + (isJoined ? Installation.startCommand : "bored join CODE") + " first.")
        }
        (result.swarm, result.code, result.isCodeGiven) = (code.swarm, code, true)
        result.curatedNodePath = own?.nodePath
        return result
    }

    private static func resolvesQuickly(_ host: String) -> Bool {
        let (result, done) = (Mailbox<Bool>(capacity: 1), Wakeup())
        try? PlainThread(name: "bored-names") {
            result.post((try? PeerName(host).addresses()) != nil)
            done.signal()
        }.detach()
        var isFound: Bool?
        done.wait(until: SystemClock.now() + .seconds(2)) {
            isFound = isFound ?? result.next()
            return isFound != nil
        }
        return isFound == true
    }
}
