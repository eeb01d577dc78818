internal import Primitives

/// The priority and the load at which an entry wants a node to run a stage.
public struct StageTerms: Hashable, Sendable {
    /// Whether the request gives way to those for which somebody waits.
    public var isBackground: Bool
    /// The node refuses if it already has this many stages that would not give way to this one.
    public var loadLimit: Int?

    public init(isBackground: Bool = false, loadLimit: Int? = nil) {
        (self.isBackground, self.loadLimit) = (isBackground, loadLimit)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let value = try reader.readCount(limit: 2 * Limits.stageRequestCount + 1)
        guard value > 0 else { throw .invalid }
        self.init(isBackground: value % 2 == 1, loadLimit: value > 1 ? value / 2 : nil)
    }

    func write(into writer: inout ByteWriter) {
        let limit = min(loadLimit ?? 0, Limits.stageRequestCount)
        writer.writeVarint(2 * limit + (isBackground ? 1 : 0))
    }
}
