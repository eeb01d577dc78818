public import Pipelines
import Primitives
import Transformers

/// A slice of a request's KV cache, serialized for another node that has the same layers.
public struct CacheExport: Hashable, Sendable {
    public var positions: Range<Int>
    /// The serialized keys and values of a slice of a KV cache, as `RequestKVCache.bytes` encodes
    /// them: 4 bytes per element of a key row, for each layer and position.
    public var bytes: [UInt8]

    public init(positions: Range<Int>, bytes: [UInt8]) {
        self.positions = positions
        self.bytes = bytes
    }
}

/// Request migration: exports and imports a KV cache in parts that fit into messages.
extension StageEngine {
    /// The number of positions in a request's KV cache and the bytes per position; nil if the
    /// request is not open.
    public func cacheSize(of id: RequestID) -> (positionCount: Int, positionByteCount: Int)? {
        withCache(of: id) { ($0.positionCount, $0.positionByteCount) }
    }

    /// Serializes the given positions of a request's KV cache, or all of them, for migration; nil
    /// if they are not cached.
    public func export(_ id: RequestID, positions: Range<Int>? = nil) -> CacheExport? {
        let export = withCache(of: id) { state -> CacheExport? in
            let wanted = positions ?? 0..<state.positionCount
            guard wanted.lowerBound >= 0, wanted.upperBound <= state.positionCount else {
                return nil
            }
            return CacheExport(positions: wanted, bytes: state.bytes(of: wanted))
        }
        return export ?? nil
    }

    /// Serializes, for migration, as many of a KV cache's positions `from..<end` as fit into one
    /// message, at least one; nil if they are not cached. Indexes at or beyond the cache's capacity
    /// address the parts of its recurrent state.
    public func exportPart(_ id: RequestID, from: Int, upTo end: Int) -> CacheExport? {
        let states = withCache(of: id) { state -> CacheExport? in
            let part = from - state.capacity
            guard (0..<state.statePartCount).contains(part), state.lateRowCount == 0 else {
                return nil
            }
            return CacheExport(positions: from..<from + 1, bytes: state.stateBytes(ofPart: part))
        }
        if let states = states ?? nil { return states }
        guard let size = cacheSize(of: id), from < end, end <= size.positionCount else {
            return nil
        }
        let count = max(1, Limits.cachePartByteCount / max(1, size.positionByteCount))
        return export(id, positions: from..<min(end, from + count))
    }

    /// Appends one message of a migrated KV cache, made by `exportPart` on another node, at
    /// `position`. Returns the position after it, or nil if the bytes do not fit.
    public func take(_ bytes: [UInt8], at position: Int, for id: RequestID) -> Int? {
        let isState = withCache(of: id) { state -> Bool? in
            guard position >= state.capacity else { return nil }
            return state.append(stateBytes: bytes, ofPart: position - state.capacity)
        }
        if let isState = isState ?? nil { return isState ? position + 1 : nil }
        guard let size = cacheSize(of: id), bytes.count % size.positionByteCount == 0 else {
            return nil
        }
        let end = position + bytes.count / size.positionByteCount
        return take(CacheExport(positions: position..<end, bytes: bytes), for: id) ? end : nil
    }

    /// Appends migrated keys and values to an open request's KV cache. Returns false and changes
    /// nothing if they do not start at its end, are truncated or do not fit.
    public func take(_ export: CacheExport, for id: RequestID) -> Bool {
        withCache(of: id) { state in
            state.positionCount == export.positions.lowerBound
                && export.bytes.count == export.positions.count * state.positionByteCount
                && state.append(bytes: export.bytes)
        } ?? false
    }
}
