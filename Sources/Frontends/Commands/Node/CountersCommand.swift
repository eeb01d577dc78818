import JSON
import MeshNode
import Primitives
import Runtime
import Sensors

/// `bored counters`: shows the local node's counters and energy cost.
enum CountersCommand: Command {
    static let specification = CommandSpecification(
        "counters", "show the local node's activity, drop and energy counters",
        options: [
            .init("all", .flag, "include counters that are 0"), .watts, .price, .data, .config,
            .json,
        ],
        notes: [
            "Counters reset when the node starts, and can be up to",
            "\(RuntimeSettings.metricsInterval.milliseconds) ms old. A token passes through every",
            "node in its chain, so its total cost is the sum over those nodes.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        guard let modules = try settings.meantNode().node.askCounters() else {
            let refusal = settings.string("data") == nil ? ControlClient.service.refusal : nil
            throw CommandError(
                refusal
                    ?? "No local node is running. Start one with bored node, or pass --data DIR."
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

    /// Summarizes the node's energy cost. Nil if the node did no work, or if its energy is unknown
    /// and no price was given.
    static func sentence(_ energy: EnergyCounters, price: Double?) -> String? {
        guard let each = energy.positionsPerJoule else {
            guard price != nil, energy.positions > 0 else { return nil }
            return
                "Cannot measure this machine's energy use. Pass its full-load power with --watts."
        }
        let text = "\(decimal(each, each < 10 ? 3 : 0)) tokens per joule"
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
        "this machine's power draw at full load, used if it cannot be measured")
    static let price = OptionSpecification(
        "price", .value("P"), "price per kWh, for reporting the cost of a million tokens")
}

extension Settings {
    func watts() throws -> Double? { try number("watts", above: 0, upTo: 100_000) }
    func price() throws -> Double? { try number("price", above: 0, upTo: 1_000_000) }
}
