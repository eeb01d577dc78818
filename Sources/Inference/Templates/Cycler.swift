/// Jinja's `cycler(...)`, which returns its items in turn and wraps around.
final class Cycler {
    private let items: [Value]
    private var index = 0
    /// The members of a Jinja `cycler` that a template sees: `next()`, `reset()` and `current`. The
    /// reference is unowned because `RenderBudget` keeps the object alive during rendering.
    private unowned let members: Namespace

    init(_ items: [Value], members: Namespace) {
        self.items = items
        self.members = members
        show()
    }

    /// Implements a Jinja cycler's `next()`: returns the current item and advances, wrapping around
    /// at the end.
    func next() -> Value {
        defer {
            index = (index + 1) % items.count
            show()
        }
        return items[index]
    }

    func reset() {
        index = 0
        show()
    }

    private func show() {
        // This can't fail, because the items' depth was checked when the cycler was created.
        try? members.members.set("current", items[index])
    }
}

/// Jinja's `joiner(...)`, which returns an empty string on the first call and the separator
/// afterwards.
final class Joiner {
    private let separator: Value
    private var isUsed = false

    init(_ separator: Value) { self.separator = separator }

    func next() -> Value {
        defer { isUsed = true }
        return isUsed ? separator : .string("")
    }
}

extension Evaluator {
    func cycler(_ arguments: BoundArguments) throws(TemplateError) -> Value {
        let items = arguments.positional
        guard !items.isEmpty else { throw .failed("cycler needs items") }
        _ = try Elements(items)
        let members = budget.namespace(Mapping())
        let cycler = Cycler(items, members: members)
        for name in ["next", "reset"] {
            try members.members.set(name, .callable(Callable(.cycler(cycler, name))))
        }
        return .namespace(members)
    }

    func joiner(_ arguments: BoundArguments) throws(TemplateError) -> Value {
        let separator = arguments.value("sep", 0) ?? .string(", ")
        return .callable(try Callable(.joiner(Joiner(separator))))
    }
}
