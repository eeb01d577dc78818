import FleetAdministration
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
        let isDryRun = settings.flag("dry-run")
        var isNewFleet = false
        if isOn, !isDryRun, try FleetKeyDirectory(settings).use({ try $0.roster() }) == nil,
            let founder = try HomeFleet.founder(settings)
        {
            _ = try HomeFleet.create(for: founder, settings)
            isNewFleet = true
        }
        var wasOn = false
        let code = try PolicyUpdate.run(settings) { draft, _ in
            wasOn = draft.rollout.rendezvousSecret != nil
            draft.setRendezvous(isOn: isOn, newSecret: Bytes32(SystemEntropy.bytes(32)))
        }
        if isOn { Console.note("(\(disclosure))") }
        if isOn, !wasOn, !isDryRun, !isNewFleet {
            Console.note(
                "(Earlier codes and backups lack the new secret. Run bored invite for computers "
                    + "that are out of reach, and bored fleet backup.)")
        }
        return code
    }
}
