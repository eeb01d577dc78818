import MeshNode
public import MeshSession
public import Primitives
public import Runtime
public import Sensors
import Wire

extension MetricsText {
    /// Appends Prometheus metrics about a node's neighborhood: its nodes by presence, and the
    /// holders of each model's layers.
    public mutating func add(_ mesh: HealthReport) {
        add(
            "nodes", .gauge, "Nodes in the neighborhood, by presence.",
            Presence.allCases.map { presence in
                let count = mesh.nodes.count { $0.state.presence == presence }
                return .init(Double(count), [.init("presence", presence.word)])
            })
        // Models can share a name, but samples need unique labels.
        var names: Set<String> = []
        let labels = mesh.models.map { model in
            let isFirst = names.insert(model.name).inserted
            return [Label("model_name", isFirst ? model.name : "\(model.digest)")]
        }
        add(
            "layer_holders_min", .gauge, "Available holders of a model's least replicated layer.",
            zip(mesh.models, labels).map { .init(Double($0.holderCounts.min() ?? 0), $1) })
        add(
            "layers_missing", .gauge, "Layers of a model with no available holder.",
            zip(mesh.models, labels).map { .init(Double($0.missing.count), $1) })
    }

    /// Appends Prometheus metrics for the energy that a node spent on tokens, and its cost.
    ///
    /// - Parameter price: the price per kilowatt-hour, or nil if none is configured.
    public mutating func add(_ energy: EnergyCounters, price: Double?) {
        add(
            "energy_tokens_total", .counter, "Tokens processed by this node's layers.",
            [.init(Double(energy.positions))])
        add(
            "energy_busy_seconds_total", .counter, "Full-load time spent on processed tokens.",
            [.init(Double(energy.busyMilliseconds) / 1_000)])
        add(
            "energy_joules_total", .counter, "Energy spent on processed tokens; 0 if unknown.",
            [.init(Double(energy.millijoules) / 1_000)])
        if let cost = price.flatMap(energy.price(ofMillionAt:)) {
            add(
                "energy_price_per_million_tokens", .gauge, "Electricity cost per million tokens.",
                [.init(cost)])
        }
    }

    public mutating func add(_ curated: CuratedCounters) {
        add([ModuleCounters(CuratedCounters.module, curated)])
        add(
            "curated_disk_bytes", .gauge, "Size of the layers stored for the curated swarm.",
            [.init(Double(curated.diskByteCount))])
    }

    /// Appends a node's counters as Prometheus metrics. For example, `packetsReceived` in
    /// `sessions` becomes `bored_sessions_packets_received_total`.
    public mutating func add(_ modules: [ModuleCounters]) {
        for module in modules {
            for count in module.counts {
                add(
                    "\(module.name)_\(Self.snakeCase(count.name))_total", .counter,
                    "The \(module.name) counter \(count.name), as shown by bored counters.",
                    [.init(Double(count.value))])
            }
        }
    }

    /// Converts a counter's name to snake case for Prometheus: `droppedWrongMAC` becomes
    /// `dropped_wrong_mac`.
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
