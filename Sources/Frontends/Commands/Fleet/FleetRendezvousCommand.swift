import FleetAdministration
import Platform
import Primitives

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
        let code = try PolicyUpdate.run(settings) { draft, _ in
            draft.setRendezvous(isOn: isOn, newSecret: Bytes32(SystemEntropy.bytes(32)))
        }
        if isOn {
            Console.note("(\(disclosure))")
            Console.note(
                "(A computer that is out of reach now needs a new code from bored invite.)")
        }
        return code
    }
}
