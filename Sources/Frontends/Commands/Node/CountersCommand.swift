import JSON
import Membership
import MeshNode
import Primitives
import Runtime
import Sensors

/// `bored counters`: shows the local node's work, traffic and energy cost.
enum CountersCommand: Command {
    static let specification = CommandSpecification(
        "counters", "show the local node's work, traffic and energy use",
        options: [
            .init(.all, .flag, "also list every counter of every module"), .watts, .price, .data,
            .config,
            .json,
        ],
        notes: [
            "Counters reset when the node starts, and can be up to",
            "\(RuntimeSettings.metricsInterval.milliseconds) ms old. A token passes through every",
            "node in its chain, so its total cost is the sum over those nodes.",
            "In a pipe or a file, the counters that are not zero follow the summary.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let node = try settings.meantNode().node
        guard var modules = node.askCounters() else {
            let refusal = settings.mesh.data == nil ? ControlClient.service.refusal : nil
            throw CommandError(
                refusal
                    ?? CommandError.noLocalNode.description
            )
        }
        let energy = EnergyCounters(in: modules, watts: try settings.watts())
        let price = try settings.price()
        let curated = node.askCuratedCounters()
        if let curated { modules.append(curated.listing) }
        if settings.wantsJSON {
            let cost = price.map { ",\"cost\":" + costJSON(energy, price: $0) } ?? ""
            Console.line(CounterText.json(modules).dropLast() + cost + "}")
        } else {
            for line in columns(summary(modules, energy, price: price)) { Console.line(line) }
            if let sentence = sentence(energy, price: price) { Console.sentence("\n" + sentence) }
            if let curated {
                Console.line("\nFor the curated swarm:")
                let rows = summary(curated, watts: try settings.watts(), price: price)
                for line in columns(rows) { Console.line(line) }
            }
            // Scripts pick counters from the listing, so a pipe or a file always gets one.
            if settings.flag(.all) || Terminal.columnCount() == nil {
                Console.out("\n" + table(modules, includesZeros: settings.flag(.all)))
            }
        }
        return 0
    }

    /// Table rows that tell a node's owner what it has done since it started, and at what cost.
    private static func summary(
        _ modules: [ModuleCounters], _ energy: EnergyCounters, price: Double?
    ) -> [[String]] {
        func count(_ module: String, _ name: String) -> UInt64 {
            modules.first { $0.name == module }?.counts.first { $0.name == name }?.value ?? 0
        }
        let sent = size(count("socket", "sentByteCount"))
        let received = size(count("socket", "receivedByteCount"))
        let rows = [
            ["requests helped with", "\(count("pipelines", "stagesOpened"))"],
            ["tokens computed", "\(count("engine", "rowsRun"))"],
            ["time at work", duration(seconds: Double(energy.busyMilliseconds) / 1_000)],
            ["traffic", "\(sent) sent, \(received) received"],
        ]
        return rows + summary(energy, price: price)
    }

    private static func summary(_ curated: CuratedCounters, watts: Double?, price: Double?)
        -> [[String]]
    {
        var energy = EnergyCounters(
            in: [ModuleCounters(EnergyCounters.module, curated)], watts: watts)
        energy.positions = curated.tokens
        return [
            ["requests", "\(curated.requests)"], ["tokens", "\(curated.tokens)"],
            ["sent and received", size(curated.trafficByteCount)],
            ["disk", size(curated.diskByteCount)],
        ] + summary(energy, price: price)
    }

    private static func summary(_ energy: EnergyCounters, price: Double?) -> [[String]] {
        guard energy.millijoules > 0 else {
            return [["energy", energy.positions > 0 ? "unknown; see --watts" : "-"]]
        }
        let wattHours = Double(energy.millijoules) / 3_600_000
        let cost = price.map { wattHours / 1_000 * $0 }
        return [
            ["energy", decimal(wattHours, wattHours < 1 ? 3 : 1) + " Wh"],
            ["cost", cost.map(money) ?? "unknown; see --price"],
        ]
    }

    private static func duration(seconds: Double) -> String {
        if seconds >= 3_600 { return decimal(seconds / 3_600, 1) + " h" }
        return seconds >= 60 ? decimal(seconds / 60, 1) + " min" : decimal(seconds, 1) + " s"
    }

    private static func money(_ amount: Double) -> String { decimal(amount, amount < 1 ? 4 : 2) }

    private static func table(_ modules: [ModuleCounters], includesZeros: Bool) -> String {
        let rows = modules.flatMap { module in
            module.counts.filter { includesZeros || $0.value > 0 }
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
        return text + "; a million tokens cost \(money(million))"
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
        .watts, .value("N"),
        "this machine's power draw at full load, used if it cannot be measured")
    static let price = OptionSpecification(
        .price, .value("P"), "price per kWh, for reporting the cost of the node's energy")
}

extension Settings {
    func watts() throws -> Double? { try number(.watts, above: 0, upTo: 100_000) }
    func price() throws -> Double? { try number(.price, above: 0, upTo: 1_000_000) }
}
