import APIServer
import Generating
import Membership
import Platform
import Primitives
import Store

extension Settings {
    /// Commands that download a model which fits the user's computers. Nil if they already have one
    /// to chat with, or if that is unknown.
    func firstModelAdvice() -> String? {
        guard curatedSwarm == nil, let store = try? askedStore(),
            DefaultModel(here: store, node: nil).stored.isEmpty,
            let listing = flag(.alone) ? FleetListing() : try? fleetListing(),
            !listing.models.contains(where: { !$0.isBuiltIn && $0.kind == "chat" })
        else { return nil }
        let offers = listing.computers.map(\.memoryByteCount).filter { $0 > 0 }
        let alone = ModelBudget(
            nodes: [], localNode: nil, machineByteCount: MachineMemory.byteCount)
        let memory = offers.isEmpty ? alone.mebibyteCount << 20 : offers.reduce(0, +)
        let models = KnownModel.fitting(into: UInt64(memory))
        guard !models.isEmpty else { return nil }
        let place = offers.count > 1 ? "your \(offers.count) computers" : "this computer"
        let lines = models.reversed().map {
            "  \($0.command)\n      \(sizeText($0.byteCount)), \($0.about)"
        }
        return "You have only the demo model so far. Download one that fits \(place):\n"
            + lines.joined(separator: "\n")
    }
}
