import Diagnosing
import FleetAdministration
import Platform
import Primitives
import Store
import Trust

extension DataDirectory {
    /// Verifies the proofs that gateways have sent, and says what that finds.
    func verifyAccusations(of roster: Roster, _ settings: Settings) throws {
        let refuted = try verifyAccusations {
            let store = try settings.askedStore()
            try EmbeddedModel.add(to: store, keys: try manifestKeys())
            return store
        } begin: {
            Console.note("(Verifying the proof against node \($0.short).)")
        }
        for accusation in refuted {
            let name = roster.members.first { $0.id == accusation.accuser }?.name
            let accuser = TerminalText.shown(name ?? accusation.accuser?.short ?? "this computer")
            Console.note(
                "(Node \(accusation.node.short) was accused falsely by \(accuser). Check that "
                    + "computer's memory, and who has access to it.)")
        }
    }
}

extension Conviction.Status {
    /// The word in listings and in JSON output.
    var word: String {
        switch self {
        case .reported, .accused: "accused"
        case .proven: "convicted"
        case .refuted: "acquitted"
        }
    }
}

/// What to do about the members with these names, whose pay is held.
func heldPayNote(_ names: [String]) -> String {
    let name = names.count == 1 ? shellQuoted(names[0]) : "NAME"
    return
        "(The pay of \(TerminalText.shown(Finding.abridged(names))) is held. To decide, run "
        + "bored fleet adjust \(TerminalText.shown(name)) with --release or --forfeit.)"
}
