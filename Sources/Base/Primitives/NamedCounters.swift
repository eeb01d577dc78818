/// A module's cumulative event counters.
public protocol NamedCounters: Sendable {
    /// Each counter under the name that `bored counters` and Prometheus show. These names are a
    /// public interface and must not change when properties are renamed.
    var named: KeyValuePairs<String, UInt64> { get }
}
