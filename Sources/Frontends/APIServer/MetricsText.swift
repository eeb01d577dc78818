/// A builder for the Prometheus text exposition format, version 0.0.4.
///
/// Every name starts with `bored_`. A metric's samples are grouped together, in the order they were
/// added.
public struct MetricsText: Sendable {
    public static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    /// A Prometheus metric type.
    public enum Kind: String, Sendable {
        /// A Prometheus counter: a value that only increases during the life of the process.
        case counter
        case gauge
        case histogram
    }

    /// A Prometheus label's name and value.
    public struct Label: Hashable, Sendable {
        public var name: String
        public var value: String

        public init(_ name: String, _ value: String) {
            self.name = name
            self.value = value
        }
    }

    /// One sample line of a Prometheus metric: a value and its labels.
    public struct Sample: Hashable, Sendable {
        /// What a Prometheus sample appends to its metric's name. Histograms use `_bucket`, `_sum`
        /// and `_count`.
        public var suffix = ""
        public var labels: [Label]
        public var value: Double

        public init(_ value: Double, _ labels: [Label] = [], suffix: String = "") {
            self.value = value
            self.labels = labels
            self.suffix = suffix
        }
    }

    public private(set) var text = ""

    public init() {}

    public mutating func add(_ name: String, _ kind: Kind, _ help: String, _ samples: [Sample]) {
        text += "# HELP bored_\(name) \(help)\n# TYPE bored_\(name) \(kind.rawValue)\n"
        for sample in samples {
            let labels = sample.labels.map { "\($0.name)=\"\(Self.escaped($0.value))\"" }
            text += "bored_\(name)\(sample.suffix)"
            if !labels.isEmpty { text += "{\(labels.joined(separator: ","))}" }
            text += " \(Self.number(sample.value))\n"
        }
    }

    /// Formats a Prometheus sample value, omitting the fraction from whole numbers.
    static func number(_ value: Double) -> String {
        if value == .infinity { return "+Inf" }
        return Int64(exactly: value).map(String.init) ?? "\(value)"
    }

    private static func escaped(_ text: String) -> String {
        text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"").replacing(
            "\n", with: "\\n")
    }
}

/// A Prometheus histogram: a count per bucket and the sum of all observations.
public struct MetricsHistogram: Hashable, Sendable {
    /// The upper bound of each histogram bucket. One extra bucket holds all larger values.
    let bounds: [Double]
    private var counts: [UInt64]
    private var sum = 0.0

    init(bounds: [Double]) {
        self.bounds = bounds
        counts = Array(repeating: 0, count: bounds.count + 1)
    }

    mutating func note(_ value: Double) {
        counts[bounds.firstIndex { value <= $0 } ?? bounds.count] += 1
        sum += value
    }

    func samples(_ labels: [MetricsText.Label]) -> [MetricsText.Sample] {
        var total: UInt64 = 0
        var samples: [MetricsText.Sample] = []
        for (bound, count) in zip(bounds + [.infinity], counts) {
            total += count
            let place = MetricsText.Label("le", MetricsText.number(bound))
            samples.append(.init(Double(total), labels + [place], suffix: "_bucket"))
        }
        samples.append(.init(sum, labels, suffix: "_sum"))
        samples.append(.init(Double(total), labels, suffix: "_count"))
        return samples
    }
}
