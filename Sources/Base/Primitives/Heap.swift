/// A binary min-heap. Equal elements are removed in an unspecified order.
public struct Heap<Element: Comparable> {
    @usableFromInline var elements: [Element] = []

    public init() {}

    @inlinable public var count: Int { elements.count }
    @inlinable public var isEmpty: Bool { elements.isEmpty }
    /// The heap's smallest element, or nil if it is empty.
    @inlinable public var first: Element? { elements.first }

    /// Inserts an element into the min-heap. O(log n).
    @inlinable
    public mutating func insert(_ element: Element) {
        var place = elements.count
        elements.append(element)
        while place > 0 {
            let parent = (place - 1) / 2
            guard element < elements[parent] else { break }
            elements[place] = elements[parent]
            place = parent
        }
        elements[place] = element
    }

    /// Removes and returns the heap's smallest element. O(log n).
    @inlinable
    public mutating func popFirst() -> Element? {
        guard let first = elements.first, let last = elements.popLast() else { return nil }
        if !elements.isEmpty { sink(last) }
        return first
    }

    /// Replaces the heap's root with `element` and sifts it down to restore heap order.
    @inlinable
    mutating func sink(_ element: Element) {
        var place = 0
        while true {
            var child = 2 * place + 1
            guard child < elements.count else { break }
            if child + 1 < elements.count, elements[child + 1] < elements[child] { child += 1 }
            guard elements[child] < element else { break }
            elements[place] = elements[child]
            place = child
        }
        elements[place] = element
    }
}
