import Circle
import Discovery
import Identity
import Membership
import Platform
import Policies
import Primitives
import Runtime
import Store
import Testing
import Wire

/// Damages the files of a computer that has heard of two revocations and two policies.
final class AccessFileTests {
    enum Harm: CaseIterable { case flip, truncate, empty, delete, rollBack }

    private let place: TemporaryDirectory
    private let directory: DataDirectory
    private let root = NodeKeys(onlySigningWith: .zero)
    private let now = SystemClock.wallSeconds()
    private let (fellow, listed, signed) = (
        NodeKeys.seeded(1), NodeKeys.seeded(2), NodeKeys.seeded(3)
    )
    /// The directory's files before the revocations, and after them.
    private var (earlier, sound) = ([String: [UInt8]](), [String: [UInt8]]())
    private var fleet: Fleet { Fleet(key: root.signingKey) }

    init() throws {
        place = try TemporaryDirectory(prefix: "bored-access")
        directory = try DataDirectory(place.path)
        try directory.keep(Invitation(swarm: "office", addresses: []))
        let former = files
        let id = try directory.keys().id
        var code = Invitation(swarm: .fleet(fleet), addresses: [])
        (code.certificate, code.isHome) = (certificate(of: id), true)
        #expect(try FleetMembership.join(with: code, in: directory))
        try directory.lend(
            to: Invitation(swarm: .curated(CuratedSwarm(curator: root.signingKey)), addresses: []))
        var list = MemberList(of: fleet, savedIn: directory)
        for keys in [fellow, listed, signed] {
            list.update(member: keys.id) { $0.flags = [.confirmed, .keepsList] }
        }
        // A member that has no code may hold the fleet's key, whose signatures would go with it.
        list.update(member: listed.id) { $0.code = NodeKeys.seeded(5).id }
        try save(list, revoking: NodeKeys.seeded(4).id, sequence: 5)
        earlier = files.merging(former) { $1 }
        list.revoke(listed.id, at: now)
        // This list omits the earlier one's member, so both are kept.
        try save(list, revoking: signed.id, sequence: 6)
        var table = InventoryTable()
        _ = table.update(Inventory(of: fellow.id), isFirstHand: true)
        try directory.keep(table)
        sound = files
    }

    private func certificate(of id: NodeID) -> Certificate {
        Certificate(member: id, region: "", until: now + 86_400, fleet: root)
    }

    private func save(_ list: MemberList, revoking id: NodeID, sequence: UInt64) throws {
        try directory.keep(list, of: fleet, as: directory.keys().id)
        try directory.keep([Revocations(sequence: sequence, members: [id], fleet: root)], of: fleet)
        let policy = SignedPolicy(sequence: sequence, payment: nil, rules: [], fleet: root)
        try directory.keep([policy], of: fleet)
    }

    private var files: [String: [UInt8]] {
        Files.list(place.path).reduce(into: [:]) {
            $0[$1] = try? FileBytes.read(directory.file($1))
        }
    }

    private func restore() throws {
        for name in Files.list(place.path) { try Files.remove(directory.file(name)) }
        for (name, bytes) in sound { try write(bytes, to: name) }
    }

    private func write(_ bytes: [UInt8]?, to name: String) throws {
        guard let bytes else { return try Files.remove(directory.file(name)) }
        try Files.write(bytes, to: directory.file(name), mode: 0o600, isDurable: false)
    }

    private func apply(_ harm: Harm, to name: String, _ random: inout SeededRandom) throws {
        var bytes = sound[name] ?? []
        switch harm {
        case .flip: bytes[random.below(bytes.count)] ^= 1 << UInt8(random.below(8))
        case .truncate: bytes.removeLast(1 + random.below(bytes.count))
        case .empty: bytes = []
        case .delete: return try write(nil, to: name)
        case .rollBack: return try write(earlier[name], to: name)
        }
        try write(bytes, to: name)
    }

    /// Whom a node would admit that started now. Nil if it would talk to no other computer.
    private func admitted() throws -> [NodeID]? {
        var choice = SwarmChoice(data: place.path) { _ in nil }
        choice.role = .node
        let mesh = try choice.resolve()
        guard mesh.closure == nil else { return nil }
        let own = try #require(try mesh.membership(in: directory), "it has joined \(mesh.swarm)")
        let door = try own.admission(for: own.member.id)
        return [fellow, listed, signed, NodeKeys.seeded(4)].filter { keys in
            let peer = FleetAdmission(
                fleet, certificate: certificate(of: keys.id), member: keys, bearer: keys.id,
                calendarSeconds: now)
            return door.admits(peer.pass, of: keys.id) != nil
        }.map(\.id)
    }

    @Test(arguments: 0..<4 as Range<UInt64>)
    func `harm to one file admits nobody, is noticed, and is repaired`(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        #expect(try admitted() == [fellow.id] && AccessAudit(of: place.path).faults.isEmpty)
        for name in sound.keys.sorted() {
            for harm in Harm.allCases {
                try restore()
                try apply(harm, to: name, &random)
                guard files != sound, name != "inventories" else { continue }
                let (audit, what) = (AccessAudit(of: place.path), Comment("\(harm) \(name)"))
                let isSpare = name.hasPrefix(AccessFile.sparePrefix)
                let original = String(name.dropFirst(isSpare ? AccessFile.sparePrefix.count : 0))
                // A missing spare is what an upgrade finds.
                #expect(
                    audit.faults.map(\.name) == (isSpare && files[name] == nil ? [] : [original]),
                    what)
                // Nothing tells which of two swarms the owner chose last.
                guard name != "key", original != "joined" || harm != .rollBack else {
                    #expect(try admitted() == nil, what)
                    continue
                }
                #expect(try admitted() == [fellow.id], what)
                #expect(DataDirectory.policy(of: fleet, in: place.path)?.sequence == 6, what)
                try audit.repair(directory)
                #expect(files == sound, what)
            }
        }
    }

    @Test(arguments: [Harm.flip, .truncate, .empty])
    func `harm to a file and its spare admits nobody either`(harm: Harm) throws {
        var random = SeededRandom(seed: 1)
        for name in sound.keys.sorted() where sound[AccessFile.sparePrefix + name] != nil {
            try restore()
            for each in [name, AccessFile.sparePrefix + name] { try apply(harm, to: each, &random) }
            let audit = AccessAudit(of: place.path)
            #expect(audit.faults.map(\.name) == [name])
            try audit.repair(directory)
            #expect(try admitted() ?? [fellow.id] == [fellow.id], "\(name)")
        }
    }

    @Test func `a lost member list is noticed even if its spare has gone too`() throws {
        try AccessFile(.members(fleet), in: place.path).remove()
        #expect(AccessAudit(of: place.path).faults.map(\.effect) == [.awaitsList])
        #expect(try admitted() == [fellow.id])
    }

    @Test func `an upgrade finds no fault, and adds the spares`() throws {
        for name in sound.keys where name.hasPrefix(AccessFile.sparePrefix) {
            try write(nil, to: name)
        }
        let audit = AccessAudit(of: place.path)
        try audit.repair(directory)
        #expect(audit.faults.isEmpty && files == sound)
    }
}
