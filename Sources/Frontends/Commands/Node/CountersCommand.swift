import JSON
import MeshNode
import Primitives
import Runtime

/// `bored counters`: the counters of this computer's node, and what its work cost.
enum CountersCommand: Command {
    static let specification = CommandSpecification(
        "counters", "shows what this computer's node did, what it dropped and why, and its energy",
        options: [
            .init("all", .flag, "also counters that are 0"), .watts, .price, .data, .config, .json,
        ],
        notes: [
            "Counted since the node's start, under their names in the code, and up to",
            "\(RuntimeSettings.metricsInterval.milliseconds) ms old.",
            "A token passes the layers of every node of its chain: it costs the sum of theirs.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        guard let modules = try settings.meantNode().node.askCounters() else {
            let refusal = settings.string("data") == nil ? ControlClient.service.refusal : nil
            throw CommandError(
                refusal
                    ?? "No node runs here: start one with bored node, or name its --data directory."
            )
        }
        let energy = EnergyCounters(in: modules, watts: try settings.watts())
        let price = try settings.price()
        if settings.wantsJSON {
            let cost = price.map { ",\"cost\":" + costJSON(energy, price: $0) } ?? ""
            Console.line(CounterText.json(modules).dropLast() + cost + "}")
        } else {
            Console.out(text(modules, showsAll: settings.flag("all")))
            if let sentence = sentence(energy, price: price) { Console.out("\n\(sentence)\n") }
        }
        return 0
    }

    static func text(_ modules: [ModuleCounters], showsAll: Bool) -> String {
        let rows = modules.flatMap { module in
            module.counts.filter { showsAll || $0.value > 0 }
                .map { [module.name, $0.name, String($0.value)] }
        }
        return columns([["module", "counter", "count"]] + rows).joined(separator: "\n") + "\n"
    }

    /// What the node's work cost; nil where there was none, and where nobody asks.
    static func sentence(_ energy: EnergyCounters, price: Double?) -> String? {
        guard let each = energy.positionsPerJoule else {
            guard price != nil, energy.positions > 0 else { return nil }
            return "This machine's energy can't be read: give its power at full load by --watts."
        }
        let text = "\(decimal(each, each < 10 ? 3 : 0)) tokens for each joule"
        guard let price, let million = energy.price(ofMillionAt: price) else { return text }
        return text + "; a million tokens cost \(decimal(million, million < 1 ? 4 : 2))"
    }

    private static func costJSON(_ energy: EnergyCounters, price: Double) -> String {
        var line = JSONLine()
        line.add("tokensPerJoule", raw: energy.positionsPerJoule.map(JSONText.number) ?? "null")
        line.add(
            "pricePerMillionTokens",
            raw: energy.price(ofMillionAt: price).map(JSONText.number) ?? "null")
        return line.text
    }
}

extension OptionSpecification {
    static let watts = OptionSpecification(
        "watts", .value("N"),
        "this machine's power at full load, where it can't measure its energy")
    static let price = OptionSpecification(
        "price", .value("P"), "price of a kilowatt hour, to tell what a million tokens cost")
}

extension Settings {
    func watts() throws -> Double? { try number("watts", above: 0, upTo: 100_000) }
    func price() throws -> Double? { try number("price", above: 0, upTo: 1_000_000) }
}
