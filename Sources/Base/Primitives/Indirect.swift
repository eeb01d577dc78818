/// Stores a large, rarely changed property on the heap, as `indirect` does for an enum's payload.
///
/// The compiler generates code to copy and destroy each field of a struct, and repeats it for every
/// type that contains the struct. This makes the property one field. Each change allocates.
@propertyWrapper
public struct Indirect<Value: Sendable>: Sendable {
    @usableFromInline final class Storage: Sendable {
        @usableFromInline let value: Value

        @usableFromInline init(_ value: Value) { self.value = value }
    }

    @usableFromInline var storage: Storage

    public init(wrappedValue: Value) { storage = Storage(wrappedValue) }

    @inlinable public var wrappedValue: Value {
        _read { yield storage.value }
        set { storage = Storage(newValue) }
    }
}
