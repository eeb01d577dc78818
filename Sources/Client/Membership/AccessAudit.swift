public import Discovery
import Identity
public import Platform
import Policies
import Primitives
import Runtime
public import Store
import Wire

/// A file that decides who may use the computer, and is not as it was written.
public struct AccessFault: Hashable, Sendable {
    public enum Effect: Hashable, Sendable {
        /// The file's spare stands in, or the other way around.
        case none
        /// The computer talks to no other until its owner has decided again.
        case closes
        /// The computer admits only those that it last knew as members, until one sends the list.
        case awaitsList
        /// The node works only for its owner, until a member has sent the policy again.
        case suspends
        /// The computer is not lent to its curated swarm.
        case endsLending
    }

    /// The file's name in the data directory.
    public let name: String
    public let effect: Effect

    public var sentence: String {
        let lost = "The file \(name) is damaged or missing, "
        return switch effect {
        case .none: "One of the two copies of the file \(name) was damaged, missing or outdated."
        case .closes: lost + "so this computer talks to no other."
        case .awaitsList: lost + "so this computer admits nobody new."
        case .suspends: lost + "so this computer works only for you."
        case .endsLending: lost + "so this computer is not lent to its curated swarm."
        }
    }

    public var remedy: String {
        switch effect {
        case .none: "The other one stands in, and a node repairs it. Check the disk."
        case .closes where name == "key":
            "On another computer of the fleet, run bored invite --replace with this one's name, "
                + "and then bored join here. Or run bored leave."
        case .closes where name.hasPrefix("revoked"):
            "Copy the file from another member and restart the node, or join again with a new "
                + "code. Or run bored leave."
        case .closes:
            "Run bored invite on another computer of the fleet, and bored join here. Or run bored "
                + "leave."
        case .awaitsList:
            "Turn on another computer of the fleet, which sends it again. If that does not help, "
                + "run bored invite there and bored join here. Or run bored leave."
        case .suspends: "Any member that is on sends it again. Or apply the policy again."
        case .endsLending: "Run bored join with the code again, or bored leave."
        }
    }
}

/// Examines the `AccessFile`s of a data directory, and repairs what their spares allow.
public struct AccessAudit: Hashable, Sendable {
    /// The code that the directory has joined with, if it can be read.
    public let code: Invitation?
    public private(set) var faults: [AccessFault] = []
    private var repairable: [AccessFile.Kind] = []
    private let folder: String

    /// The fault that keeps the computer from its swarm, if any.
    public var closure: AccessFault? { faults.first { $0.effect == .closes } }
    var hasLostList: Bool { faults.contains { $0.effect == .awaitsList } }
    public var hasEndedLending: Bool { faults.contains { $0.effect == .endsLending } }
    public var hasLostPolicy: Bool { faults.contains { $0.effect == .suspends } }

    /// The same for a node or server that is given a code. A new one is a new decision, but a
    /// container has the same one at every start. With a new key, it joins as a new member.
    func closure(despite given: Invitation) -> AccessFault? {
        hasJoined(with: given) ? faults.first { $0.effect == .closes && $0.name != "key" } : nil
    }

    func hasJoined(with given: Invitation) -> Bool {
        given == code || given.delegation.map { $0.id == code?.certificate?.code } == true
    }

    public init(of folder: String, _ readFile: SwarmChoice.FileReader = SwarmChoice.localFile) {
        let joined = AccessFile(.joined, in: folder).read(using: readFile)
        (self.folder, code) = (folder, joined.invitation)
        note(.joined, condition(ofCode: joined))
        note(.curated, condition(ofCode: AccessFile(.curated, in: folder).read()))
        guard let code, let fleet = code.swarm.fleet else { return }
        if code.isHome {
            // Only a household from before there were lists has never saved one.
            let hasHadList = code.hints != nil || joined.spare != nil
            let list = AccessFile(.members(fleet), in: folder).read()
            func isList(_ bytes: [UInt8]) -> Bool { MemberList(file: bytes) != nil }
            let condition = list.condition(isWellFormed: isList, isGenuine: isList)
            note(.members(fleet), hasHadList && !list.exists ? .lost : condition)
            if !list.exists { repairable.removeAll { $0 == .joined } }
        }
        examine(.revocations, .earlierRevocations) {
            try? Revocations(decoding: $0).isOf(fleet, suite: .sodium)
        }
        examine(.policy, .earlierPolicies) { try? SignedPolicy(decoding: $0).isOf(fleet) }
        if code.secret == nil, let member = code.certificate?.member,
            DataDirectory.nodeID(in: folder) != member
        {
            faults.append(AccessFault(name: "key", effect: .closes))
        }
    }

    private func condition(ofCode contents: AccessFile.Contents) -> AccessFile.Condition {
        guard contents.invitation != nil else { return contents.exists ? .lost : .sound }
        return contents.condition(isWellFormed: { _ in true }, isGenuine: { _ in true })
    }

    /// Examines a file with one signed structure, and the file with its predecessors.
    ///
    /// - Parameter isSigned: Nil for malformed bytes. Those of a former fleet are not signed.
    private mutating func examine(
        _ newest: AccessFile.Kind, _ earlier: AccessFile.Kind, isSigned: ([UInt8]) -> Bool?
    ) {
        for kind in [newest, earlier] {
            func verdicts(_ bytes: [UInt8]) -> [Bool?] {
                guard kind == earlier else { return [isSigned(bytes)] }
                let (blobs, isWhole) = bytes.blobs
                return isWhole && !blobs.isEmpty ? blobs.map(isSigned) : [nil]
            }
            let condition = AccessFile(kind, in: folder).read().condition(
                isWellFormed: { !verdicts($0).contains(nil) },
                isGenuine: { verdicts($0).allSatisfy { $0 == true } })
            note(kind, condition)
        }
    }

    private mutating func note(_ kind: AccessFile.Kind, _ condition: AccessFile.Condition) {
        let name = AccessFile(kind, in: folder).name
        switch condition {
        case .sound: break
        case .unspared: repairable.append(kind)
        case .repairable:
            repairable.append(kind)
            faults.append(AccessFault(name: name, effect: .none))
        case .lost: faults.append(AccessFault(name: name, effect: Self.effect(ofLosing: kind)))
        }
    }

    private static func effect(ofLosing kind: AccessFile.Kind) -> AccessFault.Effect {
        switch kind {
        // Any peer that could be asked for these might be a revoked one.
        case .joined, .revocations, .earlierRevocations: .closes
        case .members: .awaitsList
        case .policy: .suspends
        // It has only past terms of payment, which decide nobody's access.
        case .earlierPolicies: .none
        case .curated: .endsLending
        }
    }

    /// Writes the files and spares again that the other of the two makes up for.
    public func repair(_ directory: DataDirectory) throws(DataError) {
        for kind in repairable {
            let file = AccessFile(kind, in: folder)
            let contents = file.read()
            switch (kind, code?.swarm.fleet) {
            case (.joined, _): if let code = contents.invitation { try directory.keep(code) }
            case (.curated, _):
                if let code = contents.invitation { try CuratedSwarmFiles(in: folder).keep(code) }
            case (.members(let fleet), _):
                guard let list = DataDirectory.members(of: fleet, in: folder),
                    let member = directory.memberID
                else { continue }
                try directory.keep(list, of: fleet, as: member)
            case (.revocations, let fleet), (.earlierRevocations, let fleet):
                try directory.keep([Revocations](), of: fleet)
            case (.policy, let fleet?), (.earlierPolicies, let fleet?):
                try directory.keep([SignedPolicy](), of: fleet)
            case (.policy, nil), (.earlierPolicies, nil): continue
            }
        }
    }

    /// Deletes the files of a fleet that are beyond repair, because the owner has joined it again.
    /// The computer then gets them from the members, as a new one does.
    static func discardLostFiles(in folder: String) throws(DataError) {
        let lost = AccessAudit(of: folder).faults.filter { $0.effect == .closes }.map(\.name)
        for kind in [AccessFile.Kind.revocations, .earlierRevocations] {
            let file = AccessFile(kind, in: folder)
            guard lost.contains(file.name) else { continue }
            do { try file.remove() } catch { throw DataError(error) }
        }
    }
}
