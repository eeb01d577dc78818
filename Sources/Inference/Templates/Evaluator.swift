/// Evaluates a Jinja template's statements for one rendering, within limits on work, output size
/// and nesting.
struct Evaluator {
    /// How a block of Jinja statements ended: normally, or with a `break` or `continue` for the
    /// enclosing loop.
    enum ControlFlow { case normal, breaks, continues }

    let secondsSince1970: Int?
    let budget = RenderBudget()
    private var depth = 0

    init(secondsSince1970: Int?) { self.secondsSince1970 = secondsSince1970 }

    /// Runs `body` one nesting level deeper in a template's evaluation, and throws if that exceeds
    /// the depth or step limit.
    mutating func nested<Result>(
        _ body: (inout Evaluator) throws(TemplateError) -> Result
    ) throws(TemplateError) -> Result {
        depth += 1
        defer { depth -= 1 }
        try RenderBudget.check(depth: depth)
        try budget.charge()
        return try body(&self)
    }

    private func append(_ text: String, to output: inout String) throws(TemplateError) {
        try RenderBudget.check(byteCount: output.utf8.count + text.utf8.count)
        output += text
    }

    // MARK: statements

    mutating func run(
        _ body: [Statement], _ scope: Scope, into output: inout String
    ) throws(TemplateError) -> ControlFlow {
        for statement in body {
            var part = ""
            let flow = try nested { evaluator throws(TemplateError) in
                try evaluator.perform(statement, scope, into: &part)
            }
            try append(part, to: &output)
            if flow != .normal { return flow }
        }
        return .normal
    }

    /// Runs a block of Jinja statements in a new variable scope and returns the text that it
    /// outputs.
    mutating func text(of body: [Statement], in parent: Scope) throws(TemplateError) -> Value {
        var output = ""
        _ = try run(body, budget.scope(in: parent), into: &output)
        let text = Value.string(output)
        try budget.charge(for: text)
        return text
    }

    private mutating func perform(
        _ statement: Statement, _ scope: Scope, into output: inout String
    ) throws(TemplateError) -> ControlFlow {
        switch statement {
        case .text(let text): output = text
        case .output(let expression): output = try evaluate(expression, scope).str(budget)
        case .conditional(let branches, let otherwise):
            for branch in branches where try evaluate(branch.condition, scope).isTrue {
                return try run(branch.body, scope, into: &output)
            }
            return try run(otherwise, scope, into: &output)
        case .loop(let loop):
            output = try self.loop(loop, try evaluate(loop.items, scope), scope, depth: 1)
        case .assign(let target, let expression):
            try assign(try evaluate(expression, scope), to: target, scope)
        case .assignBlock(let target, let filters, let body):
            var value = try text(of: body, in: scope)
            for call in filters { value = try filter(value, call.name, call.arguments, scope) }
            try assign(value, to: target, scope)
        case .macro(let macro):
            scope.set(macro.name, .callable(try Callable(.macro(macro, scope))))
        case .callBlock(let signature, let call, let body):
            guard case .call(let callee, let arguments) = call else { break }
            let caller = Value.callable(try Callable(.caller(signature, body, scope)))
            output = try self.call(callee, arguments, scope, caller: caller).str(budget)
        case .filterBlock(let filters, let body):
            var value = try text(of: body, in: scope)
            for call in filters { value = try filter(value, call.name, call.arguments, scope) }
            output = try value.str(budget)
        case .with(let values, let body):
            let inner = try budget.scope(in: scope)
            for (target, expression) in values {
                try assign(try evaluate(expression, scope), to: target, inner)
            }
            return try run(body, inner, into: &output)
        case .scope(let body): return try run(body, budget.scope(in: scope), into: &output)
        case .breakLoop: return .breaks
        case .continueLoop: return .continues
        }
        return .normal
    }

    private mutating func assign(
        _ value: Value, to target: Target, _ scope: Scope
    ) throws(TemplateError) {
        switch target {
        case .name(let name): scope.set(name, value)
        case .member(let name, let member):
            guard case .namespace(let namespace)? = scope.value(name) else {
                throw .failed("'\(name)' is not a namespace, so '\(member)' can't be set")
            }
            guard !member.hasPrefix("_") else { throw .failed("'\(member)' can't be set") }
            try namespace.members.set(member, value)
        case .tuple(let targets):
            guard try value.count(budget) == targets.count,
                let elements = try value.elements(budget)
            else { throw .failed("can't unpack \(value.typeName) into \(targets.count) names") }
            for (target, element) in zip(targets, elements) {
                try assign(element, to: target, scope)
            }
        }
    }

    // MARK: loops

    mutating func loop(
        _ loop: Loop, _ items: Value, _ scope: Scope, depth: Int
    ) throws(TemplateError) -> String {
        guard var elements = try items.elements(budget) else {
            throw .failed("\(items.typeName) is not iterable")
        }
        try budget.charge(elements.count)
        if let condition = loop.condition {
            var kept: [Value] = []
            for element in elements {
                let inner = try budget.scope(in: scope)
                try assign(element, to: loop.target, inner)
                if try evaluate(condition, inner).isTrue { kept.append(element) }
            }
            elements = kept
        }
        var output = ""
        if elements.isEmpty {
            _ = try run(loop.otherwise, budget.scope(in: scope), into: &output)
            return output
        }
        let state = budget.loop(loop, over: elements, in: scope, depth: depth)
        for index in elements.indices {
            state.index = index
            let inner = try budget.scope(in: scope)
            inner.set("loop", .loop(state))
            try assign(elements[index], to: loop.target, inner)
            let flow = try run(loop.body, inner, into: &output)
            if flow == .breaks { break }
        }
        return output
    }
}

// MARK: expressions

extension Evaluator {
    mutating func evaluate(_ expression: Expression, _ scope: Scope) throws(TemplateError) -> Value
    {
        try nested { evaluator throws(TemplateError) in
            try evaluator.value(of: expression, scope)
        }
    }

    private mutating func value(
        of expression: Expression, _ scope: Scope
    ) throws(TemplateError) -> Value {
        switch expression {
        case .string(let text): return .string(text)
        case .integer(let value): return .integer(value)
        case .number(let value): return .number(value)
        case .bool(let value): return .bool(value)
        case .none: return .none
        case .name(let name):
            if let value = scope.value(name) { return value }
            if let function = try function(name) { return function }
            return .undefined("'\(name)'")
        case .list(let items): return try .list(of: evaluateAll(items, scope))
        case .tuple(let items): return try .tuple(of: evaluateAll(items, scope))
        case .mapping(let members): return try mapping(members, scope)
        case .attribute(let whole, let name): return try attribute(name, of: evaluate(whole, scope))
        case .item(let whole, let key):
            let whole = try evaluate(whole, scope)
            return try item(evaluate(key, scope), of: whole)
        case .slice(let whole, let from, let to, let by):
            let whole = try evaluate(whole, scope)
            return try slice(
                whole, try sliceBound(from, scope), try sliceBound(to, scope),
                try sliceBound(by, scope))
        case .call(let callee, let arguments):
            return try call(callee, arguments, scope, caller: nil)
        case .filter(let value, let name, let arguments):
            return try filter(try evaluate(value, scope), name, arguments, scope)
        case .test(let value, let name, let arguments):
            let value = try evaluate(value, scope)
            let bound = try evaluate(arguments, scope)
            return .bool(try test(value, name, bound.positional))
        case .conditional(let condition, let value, let otherwise):
            if try evaluate(condition, scope).isTrue { return try evaluate(value, scope) }
            guard let otherwise else { return .undefined("") }
            return try evaluate(otherwise, scope)
        default: return try valueOfOperator(expression, scope)
        }
    }

    private mutating func valueOfOperator(
        _ expression: Expression, _ scope: Scope
    ) throws(TemplateError) -> Value {
        switch expression {
        case .not(let value): return .bool(try !evaluate(value, scope).isTrue)
        case .minus(let value):
            let value = try evaluate(value, scope)
            return try Operators(budget).binary(.integer(0), "-", value)
        case .plus(let value):
            let value = try evaluate(value, scope)
            return try Operators(budget).binary(.integer(0), "+", value)
        case .and(let left, let right):
            let left = try evaluate(left, scope)
            return left.isTrue ? try evaluate(right, scope) : left
        case .or(let left, let right):
            let left = try evaluate(left, scope)
            return left.isTrue ? left : try evaluate(right, scope)
        case .binary(let left, let operation, let right):
            let left = try evaluate(left, scope)
            return try Operators(budget).binary(left, operation, try evaluate(right, scope))
        case .concatenation(let parts):
            var writer = TextWriter()
            for part in parts { try writer.write(evaluate(part, scope).str(budget)) }
            let result = Value.string(writer.text)
            try budget.charge(for: result)
            return result
        case .comparison(let first, let rest):
            var left = try evaluate(first, scope)
            for (operation, right) in rest {
                let right = try evaluate(right, scope)
                guard try Operators(budget).compare(left, operation, right) else {
                    return .bool(false)
                }
                left = right
            }
            return .bool(true)
        default: return .none
        }
    }

    mutating func evaluateAll(
        _ items: [Expression], _ scope: Scope
    ) throws(TemplateError) -> [Value] {
        var values: [Value] = []
        for item in items { values.append(try evaluate(item, scope)) }
        return values
    }

    private mutating func mapping(
        _ members: [(key: Expression, value: Expression)], _ scope: Scope
    ) throws(TemplateError) -> Value {
        var mapping = Mapping()
        for (key, value) in members {
            let key = try evaluate(key, scope)
            guard let identity = try Key(key, budget) else {
                throw .failed("\(key.typeName) can't be a key")
            }
            try mapping.set(identity, key, evaluate(value, scope))
        }
        return .mapping(mapping)
    }
}

// MARK: attributes, items and slices

extension Evaluator {
    /// Evaluates the Jinja attribute access `whole.name`. A method takes precedence over a
    /// dictionary item with the same name.
    func attribute(_ name: String, of whole: Value) throws(TemplateError) -> Value {
        switch whole {
        case .undefined(let what): throw .failed("\(what) is undefined, so it has no '\(name)'")
        case .namespace(let namespace):
            return namespace.members[name] ?? missing(name, of: whole)
        case .loop(let state): return try loopMember(name, of: state) ?? missing(name, of: whole)
        case .mapping(let mapping):
            if Methods.names(of: whole).contains(name) {
                return .callable(try Callable(.method(whole, name)))
            }
            return mapping[name] ?? missing(name, of: whole)
        case .callable(let callable):
            if case .macro(let macro, _) = callable.kind, name == "name" {
                return .string(macro.name)
            }
            return missing(name, of: whole)
        default:
            if Methods.names(of: whole).contains(name) {
                return .callable(try Callable(.method(whole, name)))
            }
            return missing(name, of: whole)
        }
    }

    private func missing(_ name: String, of whole: Value) -> Value {
        let short = Text.string(name.unicodeScalars.prefix(80))
        return .undefined("'\(whole.typeName) object' has no attribute '\(short)', which")
    }

    /// Evaluates the Jinja subscript `whole[key]`. An item takes precedence over a method with the
    /// same name.
    func item(_ key: Value, of whole: Value) throws(TemplateError) -> Value {
        switch whole {
        case .undefined(let what): throw .failed("\(what) is undefined, so it has no items")
        case .list(let items), .tuple(let items):
            if let index = key.wholeNumber {
                let position = index < 0 ? index + items.all.count : index
                return items.all.indices.contains(position)
                    ? items.all[position] : missing("\(index)", of: whole)
            }
        case .string(let text):
            if let index = key.wholeNumber {
                return try character(index, of: text) ?? missing("\(index)", of: whole)
            }
        case .mapping(let mapping):
            if let key = try Key(key, budget), let value = mapping[key] { return value }
        default: break
        }
        guard case .string(let name) = key else { return missing(key.brief, of: whole) }
        return try attribute(name, of: whole)
    }

    /// Indexes a string as Python does: the character at `index`, counted from the end if negative.
    /// The distance walked counts against the template's step limit.
    func character(_ index: Int, of text: String) throws(TemplateError) -> Value? {
        let all = text.unicodeScalars
        // A string has no more characters than bytes. `~index` is `-index - 1` without overflow.
        let distance = index < 0 ? ~index : index
        guard distance < text.utf8.count else { return nil }
        try budget.charge(distance / 64)
        let found = index < 0 ? all.dropLast(distance).last : all.dropFirst(distance).first
        return found.map { .string(String($0)) }
    }

    private mutating func sliceBound(
        _ expression: Expression?, _ scope: Scope
    ) throws(TemplateError) -> Int? {
        guard let expression else { return nil }
        let value = try evaluate(expression, scope)
        if case .none = value { return nil }
        guard let number = value.wholeNumber else {
            throw .failed("a slice takes integers, not \(value.typeName)")
        }
        return number
    }

    func slice(
        _ whole: Value, _ from: Int?, _ to: Int?, _ by: Int?
    ) throws(TemplateError) -> Value {
        switch whole {
        case .string(let text):
            try budget.charge(for: whole)
            let scalars = Text.scalars(text)
            return .string(
                Text.string(try sliceIndices(scalars.count, from, to, by).map { scalars[$0] }))
        case .list(let items):
            try budget.charge(for: whole)
            return try .list(of: sliceIndices(items.all.count, from, to, by).map { items.all[$0] })
        case .tuple(let items):
            try budget.charge(for: whole)
            return try .tuple(of: sliceIndices(items.all.count, from, to, by).map { items.all[$0] })
        case .undefined(let what): throw .failed("\(what) is undefined, so it has no items")
        // As in Jinja, the result is undefined rather than an error.
        default: return missing("slice", of: whole)
        }
    }

    /// The indices of a Python slice: negative bounds count from the end, and all are clamped.
    private func sliceIndices(
        _ count: Int, _ from: Int?, _ to: Int?, _ by: Int?
    ) throws(TemplateError) -> StrideTo<Int> {
        let step = by ?? 1
        guard step != 0, step.magnitude <= 1 << 40 else {
            throw .failed("a slice's step can't be \(step)")
        }
        func clamped(_ bound: Int, low: Int, high: Int) -> Int {
            max(low, min(bound < 0 ? bound + count : bound, high))
        }
        if step > 0 {
            let first = from.map { clamped($0, low: 0, high: count) } ?? 0
            let end = to.map { clamped($0, low: 0, high: count) } ?? count
            return stride(from: first, to: end, by: step)
        }
        let first = from.map { clamped($0, low: -1, high: count - 1) } ?? count - 1
        let end = to.map { clamped($0, low: -1, high: count - 1) } ?? -1
        return stride(from: first, to: end, by: step)
    }

    private func loopMember(
        _ name: String, of state: LoopState
    ) throws(TemplateError) -> Value? {
        let (index, count) = (state.index, state.items.count)
        return switch name {
        case "index": .integer(index + 1)
        case "index0": .integer(index)
        case "revindex": .integer(count - index)
        case "revindex0": .integer(count - index - 1)
        case "first": .bool(index == 0)
        case "last": .bool(index == count - 1)
        case "length": .integer(count)
        case "depth": .integer(state.depth)
        case "depth0": .integer(state.depth - 1)
        case "previtem":
            index > 0 ? state.items[index - 1] : .undefined("there is no previous item, which")
        case "nextitem":
            index + 1 < count ? state.items[index + 1] : .undefined("there is no next item, which")
        case "cycle", "changed": .callable(try Callable(.method(.loop(state), name)))
        default: nil
        }
    }
}

// MARK: calls

/// The evaluated positional and keyword arguments of a call in a Jinja template.
struct BoundArguments {
    var positional: [Value] = []
    var named: [(name: String, value: Value)] = []

    /// Looks up an argument of a Jinja call: the keyword argument `name`, or else the positional
    /// argument at `position`.
    func value(_ name: String, _ position: Int) -> Value? {
        if let found = named.first(where: { $0.name == name }) { return found.value }
        return positional.indices.contains(position) ? positional[position] : nil
    }
}

extension Evaluator {
    mutating func evaluate(
        _ arguments: Arguments, _ scope: Scope
    ) throws(TemplateError) -> BoundArguments {
        var bound = BoundArguments(positional: try evaluateAll(arguments.positional, scope))
        for (name, value) in arguments.named {
            bound.named.append((name, try evaluate(value, scope)))
        }
        if let spread = arguments.spread {
            guard let more = try evaluate(spread, scope).elements(budget) else {
                throw .failed("the argument after '*' is not a list")
            }
            try budget.charge(more.count)
            bound.positional += more
        }
        if let spread = arguments.namedSpread {
            guard case .mapping(let mapping) = try evaluate(spread, scope) else {
                throw .failed("the argument after '**' is not a mapping")
            }
            try budget.charge(mapping.keys.count)
            for (key, value) in zip(mapping.keys, mapping.values) {
                bound.named.append((try key.str(budget), value))
            }
        }
        return bound
    }

    mutating func call(
        _ callee: Expression, _ arguments: Arguments, _ scope: Scope, caller: Value?
    ) throws(TemplateError) -> Value {
        if let value = try changedList(callee, arguments, scope) { return value }
        let function = try evaluate(callee, scope)
        let bound = try evaluate(arguments, scope)
        switch function {
        case .undefined(let name): throw .failed("\(name) is undefined, so it can't be called")
        case .callable(let callable): return try call(callable, bound, caller: caller)
        case .loop(let state):
            guard state.loop.isRecursive, let items = bound.positional.first else {
                throw .failed("a loop that is not recursive can't be called")
            }
            let text = Value.string(
                try loop(state.loop, items, state.scope, depth: state.depth + 1))
            try budget.charge(for: text)
            return text
        default: throw .failed("\(function.typeName) can't be called")
        }
    }

    /// Evaluates `ns.list.append(x)` and `ns.list.pop(0)` on a list in a Jinja namespace, and
    /// returns nil for other calls. Jinja2's sandbox forbids all mutation, but Kimi K2's chat
    /// templates need these two.
    private mutating func changedList(
        _ callee: Expression, _ arguments: Arguments, _ scope: Scope
    ) throws(TemplateError) -> Value? {
        guard case .attribute(.attribute(.name(let owner), let member), let name) = callee,
            name == "append" || name == "pop",
            case .namespace(let namespace)? = scope.value(owner),
            case .list(let items)? = namespace.members[member]
        else { return nil }
        let bound = try evaluate(arguments, scope).positional
        var all = items.all
        try budget.charge(all.count / 8 + 1)
        var result = Value.none
        if name == "append", bound.count == 1 {
            all.append(bound[0])
        } else if name == "pop", let index = bound.isEmpty ? -1 : bound[0].wholeNumber,
            all.indices.contains(index < 0 ? index + all.count : index)
        {
            result = all.remove(at: index < 0 ? index + all.count : index)
        } else {
            throw .failed("invalid call to \(name) on the list '\(member)'")
        }
        try namespace.members.set(member, .list(of: all))
        return result
    }

    private mutating func call(
        _ callable: Callable, _ arguments: BoundArguments, caller: Value?
    ) throws(TemplateError) -> Value {
        switch callable.kind {
        case .macro(let macro, let scope):
            let inner = try macroScope(macro.signature, arguments, scope, name: macro.name)
            if let caller { inner.set("caller", caller) }
            return try text(of: macro.body, in: inner)
        case .caller(let signature, let body, let scope):
            return try text(
                of: body, in: try macroScope(signature, arguments, scope, name: "caller"))
        case .method(let receiver, let name):
            try budget.charge()
            try budget.charge(for: receiver, readBy: name)
            let result = try Methods.call(name, on: receiver, arguments, self)
            try budget.charge(for: result)
            return result
        case .cycler(let cycler, let name):
            if name == "next" { return cycler.next() }
            cycler.reset()
            return .none
        case .joiner(let joiner): return joiner.next()
        case .function(let name):
            let result = try call(name, arguments)
            try budget.charge(for: result)
            return result
        }
    }

    /// Creates the variable scope for a Jinja macro's body, with its parameters bound to the call's
    /// arguments.
    private mutating func macroScope(
        _ signature: MacroParameters, _ arguments: BoundArguments, _ scope: Scope, name: String
    ) throws(TemplateError) -> Scope {
        let inner = try budget.scope(in: scope)
        let names = signature.names
        try budget.charge(names.count * arguments.named.count / 8)
        for (position, parameter) in names.enumerated() {
            if arguments.positional.indices.contains(position) {
                guard !arguments.named.contains(where: { $0.name == parameter }) else {
                    throw .failed("'\(name)' got multiple values for '\(parameter)'")
                }
                inner.set(parameter, arguments.positional[position])
            } else if let value = arguments.named.first(where: { $0.name == parameter })?.value {
                inner.set(parameter, value)
            } else {
                let first = names.count - signature.defaults.count
                let fallback: Value =
                    position >= first
                    ? try evaluate(signature.defaults[position - first], inner)
                    : .undefined("parameter '\(parameter)'")
                inner.set(parameter, fallback)
            }
        }
        inner.set("varargs", try .tuple(of: Array(arguments.positional.dropFirst(names.count))))
        var others = Mapping()
        for (name, value) in arguments.named where !names.contains(name) {
            try others.set(name, value)
        }
        inner.set("kwargs", .mapping(others))
        return inner
    }

    // MARK: functions

    private static let functionNames = [
        "range", "dict", "namespace", "raise_exception", "cycler", "joiner",
    ]

    func function(_ name: String) throws(TemplateError) -> Value? {
        let isKnown =
            Self.functionNames.contains(name)
            || name == "strftime_now" && secondsSince1970 != nil
        return isKnown ? .callable(try Callable(.function(name))) : nil
    }

    private func call(_ name: String, _ arguments: BoundArguments) throws(TemplateError) -> Value {
        switch name {
        case "raise_exception":
            throw .raised(try arguments.value("message", 0)?.str(budget) ?? "")
        case "range": return try range(arguments.positional)
        case "cycler": return try cycler(arguments)
        case "joiner": return try joiner(arguments)
        case "strftime_now":
            guard let format = arguments.value("format", 0)?.text, let seconds = secondsSince1970
            else {
                throw .failed("strftime_now takes a format")
            }
            return .string(try DateText(secondsSince1970: seconds).formatted(format))
        default:
            let mapping = try self.mapping(arguments)
            if name == "dict" { return .mapping(mapping) }
            for key in mapping.keys {
                let isPrivate = try key.str(budget).utf8.first == UInt8(ascii: "_")
                guard !isPrivate else { throw .failed("\(key.brief) can't be set") }
            }
            return .namespace(budget.namespace(mapping))
        }
    }

    private func mapping(_ arguments: BoundArguments) throws(TemplateError) -> Mapping {
        var mapping = Mapping()
        if let first = arguments.positional.first {
            try budget.charge(first.count(budget) ?? 0)
            if case .mapping(let other) = first {
                mapping = other
            } else {
                for pair in try first.elements(budget) ?? [] {
                    guard try pair.count(budget) == 2, let parts = try pair.elements(budget),
                        let key = try Key(parts[0], budget)
                    else { throw .failed("a mapping must be built from key-value pairs") }
                    try mapping.set(key, parts[0], parts[1])
                }
            }
        }
        for (name, value) in arguments.named { try mapping.set(name, value) }
        return mapping
    }

    private func range(_ bounds: [Value]) throws(TemplateError) -> Value {
        let numbers = bounds.compactMap(\.wholeNumber)
        guard numbers.count == bounds.count, (1...3).contains(numbers.count) else {
            throw .failed("range takes one to three integers")
        }
        let first = numbers.count > 1 ? numbers[0] : 0
        let end = numbers.count > 1 ? numbers[1] : numbers[0]
        let step = numbers.count > 2 ? numbers[2] : 1
        guard step != 0 else { throw .failed("range's step can't be 0") }
        guard [first, end, step].allSatisfy({ $0.magnitude < 1 << 40 }),
            (end - first) / step <= 100_000
        else { throw .tooLarge("a range of more than 100000 numbers") }
        return try .list(of: stride(from: first, to: end, by: step).map { .integer($0) })
    }
}
