/// Jinja's `cycler(...)`: gives its items in turn, from the first again after the last.
final class Cycler {
    private let items: [Value]
    private var index = 0
    /// What the template sees: `next()`, `reset()` and `current`. The budget owns it.
    private unowned let members: Namespace

    init(_ items: [Value], members: Namespace) {
        self.items = items
        self.members = members
        show()
    }

    /// The current item; the next one is current then.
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
        // Deeper than its items by none: it was checked when the cycler was made.
        try? members.members.set("current", items[index])
    }
}

/// Jinja's `joiner(...)`: empty when it is called first, then a text between others.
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
