import Foundation
import Identity
import Primitives
import Testing

/// Random years of a household, compared with what its owner has meant.
struct HouseholdYearsTests {
    private static let seedCount =
        ProcessInfo.processInfo.environment["BORED_SEEDS"].flatMap { UInt64($0) } ?? 12

    @Test(arguments: 0..<seedCount)
    func `all agree on the members once they have met, and serve nobody else`(seed: UInt64) {
        var home = Household(seed: seed)
        for _ in 0..<60 { home.step() }
        home.gather()
        if home.repairCount > 0 { print("seed \(seed): the owner had to make a new code") }
        let (own, others) = (home.own.map(\.computer), home.outsiders)
        for computer in own {
            #expect(Set(computer.list.current.map(\.id)) == Set(own.map(\.id)))
            #expect(Set(computer.list.openCodes(at: home.now).map(\.id)) == home.openCodes)
            #expect(own.filter { !computer.admits($0) }.map(\.id) == [])
            let served = others.filter(computer.admits).map(\.admission.certificate.code)
            #expect(served.allSatisfy { $0.map(home.openCodes.contains) == true })
            #expect(!others.contains { home.revoked.contains($0.id) && computer.admits($0) })
        }
    }
}

private struct Household {
    struct Machine {
        var computer: HomeComputer
        var backup: HomeComputer?
        var isOn = true
    }

    /// The computers that should be members, clones included.
    var own = [Machine(computer: HomeComputer(HomeComputer.keys(1), code: nil))]
    /// Stolen computers, backups of those that have left, and strangers. They keep trying.
    var outsiders: [HomeComputer] = []
    var revoked: Set<NodeID> = []
    var now = HomeComputer.start
    var repairCount = 0
    private var codes: [(code: HomeComputer.Code, inviter: NodeID)] = []
    private var random: SeededRandom

    init(seed: UInt64) { random = SeededRandom(seed: seed) }

    var openCodes: Set<NodeID> {
        let open = codes.filter {
            $0.code.hints?.expiresAt ?? .max > now
                && revoked.isDisjoint(with: [$0.code.key.id, $0.inviter])
        }
        return Set(open.map(\.code.key.id))
    }

    mutating func step() {
        // No clock is off by enough to blur the end of a code's day.
        pass(seconds: random.below(2) == 0 ? 5 * 3_600 : UInt64(2 + random.below(90)) * 86_400)
        let (one, other) = (random.below(own.count), random.below(own.count))
        for index in own.indices where random.below(4) == 0 { own[index].isOn.toggle() }
        switch random.below(12) {
        case 0...2 where own.count < 7: join(newKeys(), through: one)
        case 3: tryLeakedCode(at: one)
        case 4: withdrawCode(at: one)
        case 5: remove(one, at: other)
        case 6: if remove(one, at: other) { join(newKeys(), through: random.below(own.count)) }
        case 7 where own.count < 7: own.append(own[one])
        case 8: own[one].backup = own[one].computer
        case 9: if let backup = own[one].backup, meet(one, other) { own[one].computer = backup }
        case 10: leave(one, telling: other)
        default: thiefInvites()
        }
        pass(seconds: 0)
        for _ in 0..<3 {
            let (one, other) = (random.below(own.count), random.below(own.count))
            if own[one].isOn, own[other].isOn { meet(one, other) }
            guard own[one].isOn, !outsiders.isEmpty else { continue }
            own[one].computer.meet(&outsiders[random.below(outsiders.count)])
        }
    }

    /// Turns all computers on, and invites again any that has only a revoked one to vouch for it.
    /// Nothing tells such a computer from a thief's.
    mutating func gather() {
        meetAll()
        for one in own.indices {
            for other in own.indices where isOrphan(own[other].computer, to: own[one].computer) {
                let orphan = own[other].computer
                join(orphan.admission.member, saved: orphan.list, through: one)
                own[other] = own.removeLast()
                repairCount += 1
                meetAll()
            }
        }
        // Clones can't meet each other, so they need a third computer that both can trust.
        for one in own.indices
        where own.contains(where: { isEstranged($0.computer, own[one].computer) }) {
            join(newKeys(), through: one)
            repairCount += 1
            meetAll()
        }
    }

    private func isEstranged(_ clone: HomeComputer, _ original: HomeComputer) -> Bool {
        clone.id == original.id && !clone.list.agrees(with: original.list)
    }

    private func isOrphan(_ computer: HomeComputer, to other: HomeComputer) -> Bool {
        let sponsors = sequence(first: computer.id) {
            computer.list.member($0)?.sponsorship?.sponsor
        }
        let known = sponsors.prefix(20).first {
            ![nil, .left].contains(other.list.standing(of: $0))
        }
        return known != computer.id && known.flatMap(other.list.standing) == .revoked
    }

    private mutating func meetAll() {
        for _ in 0..<3 {
            for one in own.indices { for other in 0..<one { meet(one, other) } }
        }
    }

    private mutating func pass(seconds: UInt64) {
        now += seconds
        for index in own.indices {
            own[index].computer.admission.calendarSeconds = now - 600 + UInt64(random.below(1_200))
        }
        for index in outsiders.indices { outsiders[index].admission.calendarSeconds = now }
    }

    private mutating func newKeys() -> NodeKeys { HomeComputer.keys(random.next()) }

    @discardableResult
    private mutating func meet(_ one: Int, _ other: Int) -> Bool {
        var second = own[other].computer
        guard own[one].computer.meet(&second) else { return false }
        own[other].computer = second
        return true
    }

    private mutating func join(
        _ keys: NodeKeys, saved: MemberList = MemberList(), through host: Int
    ) {
        let code = own[host].computer.invite(random.next(), expires: random.below(4) > 0)
        codes.append((code, own[host].computer.id))
        own.append(Machine(computer: HomeComputer(keys, code: code, saved: saved, at: now)))
        let hasMet = meet(host, own.count - 1)
        #expect(hasMet)
    }

    /// Whoever joins with an open code is a member, until the owner removes them.
    private mutating func tryLeakedCode(at host: Int) {
        guard let code = codes.suffix(3).randomElement(using: &random)?.code else { return }
        var stranger = HomeComputer(newKeys(), code: code, at: now)
        if own[host].computer.meet(&stranger), openCodes.contains(code.key.id) {
            own.append(Machine(computer: stranger))
        } else if !openCodes.contains(code.key.id) {
            outsiders.append(stranger)
        }
    }

    private mutating func withdrawCode(at index: Int) {
        guard let code = own[index].computer.list.openCodes(at: now).first else { return }
        own[index].computer.revoke(code.id)
        revoked.insert(code.id)
    }

    /// Lets a computer and its clones tell another what only they know, before they are lost.
    private mutating func handOver(_ id: NodeID, to heir: Int) -> Bool {
        own.indices.filter { own[$0].computer.id == id }.allSatisfy { meet($0, heir) }
    }

    /// A computer is stolen or reinstalled, and revoked on one that may have been off for long.
    @discardableResult
    private mutating func remove(_ index: Int, at other: Int) -> Bool {
        let id = own[index].computer.id
        guard id != own[other].computer.id, handOver(id, to: random.below(own.count)),
            let listed = own[other].computer.list.member(id)
        else { return false }
        own[other].computer.revoke(id)
        revoked.formUnion([id, listed.code ?? id])
        outsiders.append(own[index].computer)
        own.removeAll { $0.computer.id == id }
        return true
    }

    /// A computer leaves during a session with another. It may come back with the same key.
    private mutating func leave(_ index: Int, telling other: Int) {
        guard handOver(own[index].computer.id, to: other) else { return }
        let before = own[index].computer
        var list = before.list
        list.leave(before.id, at: now)
        own[other].computer.admission.members?.merge(list)
        own.removeAll { $0.computer.id == before.id }
        guard random.below(2) == 0 else { return outsiders.append(before) }
        join(before.admission.member, saved: list, through: random.below(own.count))
    }

    private mutating func thiefInvites() {
        guard let index = outsiders.lastIndex(where: { revoked.contains($0.id) }) else { return }
        let code = outsiders[index].invite(random.next(), expires: random.below(2) == 0)
        var accomplice = HomeComputer(newKeys(), code: code, at: now)
        accomplice.meet(&outsiders[index])
        outsiders.append(accomplice)
    }
}
