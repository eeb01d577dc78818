/// Owns a large noncopyable value on the heap, so that its owner moves a pointer and not thousands
/// of fields. Unlike with a class, overlapping access remains an error at compile time.
@safe
public struct UniqueBox<Value: ~Copyable>: ~Copyable {
    /// Initialized for the life of the box, which is its only owner.
    @usableFromInline let pointer: UnsafeMutablePointer<Value>

    public init(_ value: consuming Value) {
        unsafe pointer = .allocate(capacity: 1)
        unsafe pointer.initialize(to: value)
    }

    deinit {
        unsafe pointer.deinitialize(count: 1)
        unsafe pointer.deallocate()
    }

    @inlinable public var value: Value {
        unsafeAddress { unsafe UnsafePointer(pointer) }
        unsafeMutableAddress { unsafe pointer }
    }
}
