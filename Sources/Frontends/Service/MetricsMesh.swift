public import MeshNode
import Primitives
public import Runtime
import Wire

extension MetricsText {
    /// The mesh in numbers, as one node sees its neighbourhood.
    public mutating func add(_ mesh: HealthReport) {
        add(
            "nodes", .gauge, "Nodes of the neighbourhood, by what they are doing.",
            Presence.allCases.map { presence in
                let count = mesh.nodes.count { $0.state.presence == presence }
                return .init(Double(count), [.init("presence", presence.word)])
            })
        // Two models may have one name, and no two samples the same labels.
        var names: Set<String> = []
        let labels = mesh.models.map { model in
            let isFirst = names.insert(model.name).inserted
            return [Label("model_name", isFirst ? model.name : "\(model.digest)")]
        }
        add(
            "layer_holders_min", .gauge, "Working nodes that have a model's rarest layer.",
            zip(mesh.models, labels).map { .init(Double($0.holderCounts.min() ?? 0), $1) })
        add(
            "layers_missing", .gauge, "Layers of a model that no working node has.",
            zip(mesh.models, labels).map { .init(Double($0.missing.count), $1) })
    }

    /// What the work cost.
    ///
    /// - Parameter price: of a kilowatt hour; nil where the owner gave none.
    public mutating func add(_ energy: EnergyCounters, price: Double?) {
        add(
            "energy_tokens_total", .counter, "Tokens that went through the layers of this node.",
            [.init(Double(energy.positions))])
        add(
            "energy_busy_seconds_total", .counter, "Time at full load that they took.",
            [.init(Double(energy.busyMilliseconds) / 1_000)])
        add(
            "energy_joules_total", .counter, "Energy that they took; 0 where nobody knows.",
            [.init(Double(energy.millijoules) / 1_000)])
        if let cost = price.flatMap(energy.price(ofMillionAt:)) {
            add(
                "energy_price_per_million_tokens", .gauge, "What the electricity for them costs.",
                [.init(cost)])
        }
    }

    /// A node's counters: `packetsReceived` of `sessions` is
    /// `bored_sessions_packets_received_total`.
    public mutating func add(_ modules: [ModuleCounters]) {
        for module in modules {
            for count in module.counts {
                add(
                    "\(module.name)_\(Self.snakeCase(count.name))_total", .counter,
                    "\(count.name) of \(module.name), as bored counters shows it.",
                    [.init(Double(count.value))])
            }
        }
    }

    /// `droppedWrongMAC` is `dropped_wrong_mac`.
    static func snakeCase(_ name: String) -> String {
        var result = ""
        var follows = false
        for character in name {
            if character.isUppercase, follows { result += "_" }
            follows = !character.isUppercase
            result += character.lowercased()
        }
        return result
    }
}
