/// A map that iterates in key order. Cores use it wherever iteration order can affect what is sent.
///
/// It is a sorted array with O(log n) lookup and O(n) insertion, which beats a tree for a node's
/// tables of a few hundred entries.
public struct OrderedTable<Key: Comparable & Sendable, Value> {
    @usableFromInline var sortedKeys: [Key] = []
    @usableFromInline var valuesByKey: [Value] = []

    @inlinable public init() {}

    @inlinable public var keys: [Key] { sortedKeys }
    /// The sorted map's values, in the order of their keys.
    @inlinable public var values: [Value] { valuesByKey }
    @inlinable public var count: Int { sortedKeys.count }
    @inlinable public var isEmpty: Bool { sortedKeys.isEmpty }

    /// Finds `key` in the sorted map by binary search. Returns its index, or its insertion point if
    /// it is absent.
    @inlinable
    public func position(of key: Key) -> (index: Int, isPresent: Bool) {
        var (low, high) = (0, sortedKeys.count)
        while low < high {
            let middle = (low + high) / 2
            if sortedKeys[middle] < key { low = middle + 1 } else { high = middle }
        }
        return (low, low < sortedKeys.count && sortedKeys[low] == key)
    }

    @inlinable
    public func contains(_ key: Key) -> Bool { position(of: key).isPresent }

    public subscript(key: Key) -> Value? {
        @inlinable get {
            let (index, isPresent) = position(of: key)
            return isPresent ? valuesByKey[index] : nil
        }
        @inlinable set {
            let (index, isPresent) = position(of: key)
            switch (isPresent, newValue) {
            case (true, let value?): valuesByKey[index] = value
            case (true, nil):
                sortedKeys.remove(at: index)
                valuesByKey.remove(at: index)
            case (false, let value?):
                sortedKeys.insert(key, at: index)
                valuesByKey.insert(value, at: index)
            case (false, nil): break
            }
        }
    }

    /// Mutates the value for `key` in place. Does nothing if the key is absent.
    @inlinable
    public mutating func update(_ key: Key, _ change: (inout Value) -> Void) {
        let (index, isPresent) = position(of: key)
        if isPresent { change(&valuesByKey[index]) }
    }

    /// Mutates a value of the sorted map in place, given its index in key order.
    @inlinable
    public mutating func update(at index: Int, _ change: (inout Value) -> Void) {
        change(&valuesByKey[index])
    }

    @discardableResult
    @inlinable
    public mutating func remove(_ key: Key) -> Value? {
        let (index, isPresent) = position(of: key)
        guard isPresent else { return nil }
        sortedKeys.remove(at: index)
        return valuesByKey.remove(at: index)
    }

    @inlinable
    public mutating func removeAll(where isUnwanted: (Key, Value) -> Bool) {
        var kept = OrderedTable()
        for index in sortedKeys.indices where !isUnwanted(sortedKeys[index], valuesByKey[index]) {
            kept.sortedKeys.append(sortedKeys[index])
            kept.valuesByKey.append(valuesByKey[index])
        }
        self = kept
    }
}

extension OrderedTable: Sendable where Value: Sendable {}
