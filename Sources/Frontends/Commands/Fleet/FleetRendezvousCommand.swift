import FleetAdministration
import Identity
import JSON
import Membership
import Platform
import Policies
import Primitives
import Store

/// `bored fleet rendezvous`: lets a fleet's nodes find each other through the mainline DHT.
enum FleetRendezvousCommand: Command {
    private static let disclosure =
        "Strangers on the BitTorrent DHT can see your computers' addresses, that they belong "
        + "together and that they run BoredMesh, but can't join them or read anything they send."

    static let specification = CommandSpecification(
        "fleet rendezvous", "let the fleet's computers find each other from anywhere",
        operands: "on|off", operandCount: 1...1, options: PolicyUpdate.options,
        notes: [disclosure])

    static func run(_ settings: Settings) throws -> Int32 {
        guard let isOn = ["on": true, "off": false][settings.operands[0].lowercased()] else {
            throw UsageError("bored fleet rendezvous takes on or off.")
        }
        let isDryRun = settings.flag(.dryRun)
        var isNewFleet = false
        if isOn, !isDryRun,
            try FleetKeyDirectory(settings).use({ try $0.roster() })?.isHome != false,
            settings.mesh.peers.isEmpty,
            let founder = try HomeFleet.founder(settings)
        {
            try HomeFleet.create(for: founder, settings)
            isNewFleet = true
        }
        var wasOn = false
        let code =
            try setInMemberList(isOn, &wasOn, settings)
            ?? PolicyUpdate.run(settings) { draft, _ in
                wasOn = draft.rollout.rendezvousSecret != nil
                draft.setRendezvous(isOn: isOn, newSecret: Bytes32(SystemEntropy.bytes(32)))
            }
        if isOn { Console.note("(\(disclosure))") }
        if isOn, !wasOn, !isDryRun, !isNewFleet {
            Console.note(
                "(Earlier codes and backups lack the new secret. Run bored invite for computers "
                    + "that are out of reach.)")
        }
        return code
    }

    /// A household that can't sign a policy keeps the secret in its member list, from then on.
    /// Returns nil if the policy decides.
    private static func setInMemberList(_ isOn: Bool, _ wasOn: inout Bool, _ settings: Settings)
        throws -> Int32?
    {
        guard try HouseholdVisit.isMeant(by: settings) else { return nil }
        var visit = try HouseholdVisit.begin(settings)
        defer { try? visit.finish() }
        guard visit.roster == nil || visit.list.rendezvousRevision > 0 else { return nil }
        try visit.requireMembership()
        wasOn = visit.rendezvousSecret != nil
        var update = PolicyUpdate(isDryRun: settings.flag(.dryRun), isChanged: isOn != wasOn)
        if update.isChanged {
            let (old, new) = isOn ? ("off", "on") : ("on", "off")
            update.changes = [PolicyChange(setting: "rendezvous", old: old, new: new)]
        }
        if update.isChanged, !update.isDryRun {
            visit.list.setRendezvous(isOn ? Bytes32(SystemEntropy.bytes(32)) : nil)
            try visit.publish()
        }
        let json = update.json(.confirmed(nodeCount: visit.informed.count))
        let sentence = "Rendezvous \(update.isDryRun ? "would be" : "is") \(isOn ? "on" : "off")."
        Console.line(settings.wantsJSON ? json.text : sentence)
        return 0
    }
}
