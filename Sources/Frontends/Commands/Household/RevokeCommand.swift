import Circle
import Discovery
import FleetAdministration
import Identity
import Membership
import MeshSession
import Pairing
import Primitives
import Store

/// `bored revoke`: shuts computers and invite codes out of a household's fleet.
enum RevokeCommand: Command {
    static let specification = CommandSpecification(
        "revoke", "remove a computer from your fleet, or withdraw a code", operands: "NAME...",
        operandCount: 1...100, options: Admission.ways,
        notes: [
            "NAME is a name or an ID from bored fleet list, or a code itself. A computer takes "
                + "with it the codes that it made or joined with. Computers that have joined with "
                + "a code stay when the code goes. A computer that is off admits it until it has "
                + "heard, and bored status lists the removal as pending until then.",
            "exit codes: 0 a node has taken it and will pass it on, 1 none has, 2 a computer with "
                + "an older version can't be told.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let client = try settings.followingLocalNode()
        guard client.mesh.isHome else {
            if client.isGuest { _ = try client.membership() }
            for word in settings.operands { try FleetRevokeCommand.revoke(word, settings) }
            return 0
        }
        var visit = try HouseholdVisit.begin(settings)
        let isQuiet = settings.wantsJSON || settings.command != specification
        let code = try revoke(settings.operands, in: &visit) { sentence in
            if isQuiet { Console.note(sentence) } else { Console.line(sentence) }
        }
        if isQuiet { MemberListing(visit).show(settings) }
        try visit.finish()
        return code
    }

    /// Revokes all that the words name or nothing, and returns the exit code.
    static func revoke(_ words: [String], in visit: inout HouseholdVisit, say: (String) -> Void)
        throws -> Int32
    {
        try visit.requireMembership()
        // A code that a messenger has broken into lines arrives as several words.
        let isOneCode =
            words[0].lowercased().hasPrefix("bored") && (try? Invitation(in: words[0])) == nil
            && (try? Invitation(in: words.joined())) != nil
            && visit.list.ids(meantBy: words[0], at: visit.now).isEmpty
        let ids = try (isOneCode ? [words.joined()] : words).map { try id(meantBy: $0, &visit) }
        let lost = try visit.models(onlyOn: ids)
        let (before, now) = (visit.list, visit.now)
        for id in ids { visit.list.revoke(id, at: now) }
        let after = visit.list
        let codes = before.openCodes(at: now).filter { old in
            after.code(old.id).map(after.isRevoked) == true
        }
        try visit.publish()
        let named = Set(ids + ids.compactMap { before.member($0)?.code } + codes.map(\.id))
        try visit.signRevocations(
            of: named.filter { after.code($0) == nil || !after.outdated.isEmpty })
        guard visit.isAnswered else {
            throw CommandError(
                "No node of the fleet responded, so only this computer knows. Run the command "
                    + "again when one is on.")
        }
        func label(_ id: NodeID) -> String {
            before.member(id)?.label ?? before.code(id)?.label ?? id.short
        }
        let earlier = ids.filter {
            before.member($0)?.isRevoked ?? before.code($0).map(before.isRevoked) ?? false
        }
        let new =
            ids.filter { !earlier.contains($0) } + codes.map(\.id).filter { !ids.contains($0) }
        if !new.isEmpty { say("Revoked \(new.map(label).joined(separator: ", ")).") }
        for id in earlier {
            // The computer that the user means may have been renamed.
            let names = after.current.map(\.label).sorted().joined(separator: ", ")
            say("\(label(id)) (\(id.short)) was already revoked. Still in the fleet: \(names).")
        }
        for model in lost {
            Console.note("(\(model.about.name) went with \(model.computer). \(model.remedy()))")
        }
        visit.noteIfAlone()
        return noteConsequences(of: ids, visit)
    }

    private static func id(meantBy word: String, _ visit: inout HouseholdVisit) throws -> NodeID {
        var ids = visit.list.ids(meantBy: word, at: visit.now)
        if ids.isEmpty, let code = try? Invitation(in: word) {
            guard code.swarm == visit.client.swarm else {
                throw CommandError("That code is not for this computer's fleet.")
            }
            ids = [code.delegation?.id ?? code.certificate?.member].compactMap(\.self)
            if case .enrollment = code.kind { visit.list.update(code: ids[0]) { _ in } }
        } else if ids.isEmpty, let code = ShortCode(in: word) {
            ids = [try visit.client.listedCode(of: code)]
        } else if ids.isEmpty {
            // An administrator is only in the roster.
            let known = try? visit.roster?.ids(meantBy: word.lowercased(), at: visit.now).min()
            ids = [known ?? (try? NodeID(typed: word, for: ""))].compactMap(\.self)
        }
        let unrevoked = ids.filter { [list = visit.list] in list.member($0)?.isRevoked != true }
        if !unrevoked.isEmpty { ids = unrevoked }
        guard let id = ids.first else {
            throw CommandError("No computer or code is named '\(word)'. See bored fleet list.")
        }
        guard ids.count == 1 else {
            let rows = MemberListing(visit).lines(of: ids).map { "\n  " + $0 }.joined()
            throw CommandError("'\(word)' fits \(ids.count). Name one by its ID:\(rows)")
        }
        guard id != visit.own.member.id else {
            throw CommandError("That is this computer. To take it out, run bored leave.")
        }
        guard
            visit.list.members.count < Limits.listedMemberCount || visit.list.member(id) != nil
                || visit.list.code(id) != nil
        else { throw HomeFleet.fullList }
        return id
    }

    /// Says who can still get in, and who has yet to hear.
    private static func noteConsequences(of ids: [NodeID], _ visit: borrowing HouseholdVisit)
        -> Int32
    {
        let (list, informed, own) = (visit.list, visit.informed, visit.own.member.id)
        func note(_ labels: [String], _ sentence: String) {
            if !labels.isEmpty {
                Console.note("(\(sentence): \(labels.sorted().joined(separator: ", ")).)")
            }
        }
        note(
            list.current.filter { member in
                guard let code = member.code.flatMap(list.code) else { return false }
                return ids.contains(code.id) || code.inviter.map(ids.contains) == true
            }.map(list.distinctLabel),
            "These have joined through it, and stay unless you revoke them too")
        note(list.openCodes(at: visit.now).map(\.label), "These codes still admit computers")
        let older = visit.roster == nil || !list.trustsKey ? list.outdated : []
        note(
            list.current.filter { member in
                let isTold =
                    member.flags.contains(.keepsList)
                    ? informed.contains(member.id) : visit.isOnline(member)
                return !isTold && member.id != own && !older.contains(member)
            }.map(list.distinctLabel), "It is pending until these have met one of the others")
        if visit.rendezvousSecret != nil { Console.note(FleetRevokeCommand.rendezvousNote) }
        note(
            older.map(\.label),
            "These have an older version, and still admit it until you update them")
        return older.isEmpty ? 0 : 2
    }
}
