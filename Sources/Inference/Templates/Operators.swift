/// Python's operators, for Jinja expressions. Each counts the values that it compares or creates
/// against the template's step limit.
struct Operators {
    let budget: RenderBudget

    init(_ budget: RenderBudget) { self.budget = budget }

    func areEqual(_ left: Value, _ right: Value) throws(TemplateError) -> Bool {
        if let a = left.wholeNumber, let b = right.wholeNumber { return a == b }
        if let a = left.realNumber, let b = right.realNumber { return a == b }
        switch (left, right) {
        case (.undefined, .undefined), (.none, .none): return true
        // Compare bytes, because Swift's `==` treats canonically equivalent strings as equal.
        case (.string(let a), .string(let b)):
            guard a.utf8.count == b.utf8.count else { return false }
            try budget.charge(for: left)
            return a.utf8.elementsEqual(b.utf8)
        case (.list(let a), .list(let b)), (.tuple(let a), .tuple(let b)):
            return try areEqual(a.all, b.all)
        case (.mapping(let a), .mapping(let b)):
            guard a.keys.count == b.keys.count else { return false }
            try budget.charge(1 + a.keys.count / 8)
            for (key, value) in zip(a.keys, a.values) {
                guard let key = try Key(key, budget), let other = b[key],
                    try areEqual(value, other)
                else { return false }
            }
            return true
        case (.namespace(let a), .namespace(let b)): return a === b
        case (.callable(let a), .callable(let b)): return a === b
        case (.loop(let a), .loop(let b)): return a === b
        default: return false
        }
    }

    func areEqual(_ left: [Value], _ right: [Value]) throws(TemplateError) -> Bool {
        guard left.count == right.count else { return false }
        try budget.charge(1 + left.count / 8)
        for (x, y) in zip(left, right) where try !areEqual(x, y) { return false }
        return true
    }

    /// Compares two template values as Python's `<` operator does.
    func precedes(_ left: Value, _ right: Value) throws(TemplateError) -> Bool {
        if let a = left.wholeNumber, let b = right.wholeNumber { return a < b }
        if let a = left.realNumber, let b = right.realNumber { return a < b }
        switch (left, right) {
        case (.string(let a), .string(let b)):
            try budget.charge(for: a.utf8.count < b.utf8.count ? left : right)
            return a.unicodeScalars.lexicographicallyPrecedes(b.unicodeScalars)
        case (.list(let a), .list(let b)), (.tuple(let a), .tuple(let b)):
            return try precedes(a.all, b.all)
        default: throw Self.mismatch("<", left, right)
        }
    }

    func precedes(_ left: [Value], _ right: [Value]) throws(TemplateError) -> Bool {
        try budget.charge(1 + min(left.count, right.count) / 8)
        for (x, y) in zip(left, right) where try !areEqual(x, y) { return try precedes(x, y) }
        return left.count < right.count
    }

    func compare(_ left: Value, _ operation: String, _ right: Value) throws(TemplateError) -> Bool {
        switch operation {
        case "==": try areEqual(left, right)
        case "!=": try !areEqual(left, right)
        case "<": try precedes(left, right)
        case ">": try precedes(right, left)
        case "<=": try areNumbers(left, right) ? atMost(left, right) : !precedes(right, left)
        case ">=": try areNumbers(left, right) ? atMost(right, left) : !precedes(left, right)
        case "in": try contains(right, left)
        default: try !contains(right, left)
        }
    }

    private func areNumbers(_ left: Value, _ right: Value) -> Bool {
        left.realNumber != nil && right.realNumber != nil
    }

    private func atMost(_ left: Value, _ right: Value) throws(TemplateError) -> Bool {
        if try precedes(left, right) { return true }
        return try areEqual(left, right)
    }

    func contains(_ whole: Value, _ part: Value) throws(TemplateError) -> Bool {
        switch whole {
        case .string(let text):
            guard case .string(let wanted) = part else { throw Self.mismatch("in", part, whole) }
            try budget.charge(for: whole)
            try budget.charge(for: part)
            return try Text.contains(wanted, in: text)
        case .mapping(let mapping):
            guard let key = try Key(part, budget) else { return false }
            return mapping[key] != nil
        default:
            guard let elements = try whole.elements(budget) else {
                throw Self.mismatch("in", part, whole)
            }
            return try index(of: part, in: elements) != nil
        }
    }

    /// The index of the first list element that equals `value` by Python's rules, or nil if there
    /// is none.
    func index(of value: Value, in all: [Value]) throws(TemplateError) -> Int? {
        try budget.charge(all.count / 8)
        for (position, element) in all.enumerated() where try areEqual(element, value) {
            return position
        }
        return nil
    }

    static func mismatch(_ operation: String, _ left: Value, _ right: Value) -> TemplateError {
        for case .undefined(let name) in [left, right] {
            return .failed("\(name) is undefined")
        }
        return .failed("'\(operation)' can't be applied to \(left.typeName) and \(right.typeName)")
    }
}

// MARK: arithmetic

/// Python's arithmetic operators for Jinja expressions, including their overloads for strings and
/// lists.
extension Operators {
    func binary(_ left: Value, _ operation: String, _ right: Value) throws(TemplateError) -> Value {
        let result = try result(left, operation, right)
        try budget.charge(for: result)
        return result
    }

    private func result(
        _ left: Value, _ operation: String, _ right: Value
    ) throws(TemplateError) -> Value {
        switch (operation, left, right) {
        case ("+", .string(let a), .string(let b)):
            try RenderBudget.check(byteCount: a.utf8.count + b.utf8.count)
            return .string(a + b)
        case ("+", .list(let a), .list(let b)): return try .list(of: joined(a.all, b.all))
        case ("+", .tuple(let a), .tuple(let b)): return try .tuple(of: joined(a.all, b.all))
        case ("*", _, _) where left.realNumber == nil || right.realNumber == nil:
            return try repeated(left, right)
        case ("%", .string(let format), _):
            return .string(try Format(budget).percent(format, right))
        default: break
        }
        if let a = left.wholeNumber, let b = right.wholeNumber, operation != "/" {
            return try integer(a, operation, b)
        }
        guard let a = left.realNumber, let b = right.realNumber else {
            throw Self.mismatch(operation, left, right)
        }
        switch operation {
        case "+": return .number(a + b)
        case "-": return .number(a - b)
        case "*": return .number(a * b)
        case "**": return .number(try power(a, b))
        default: break
        }
        guard b != 0 else { throw .failed("division by zero") }
        switch operation {
        case "/": return .number(a / b)
        case "//": return .number((a / b).rounded(.down))
        default:
            let rest = a.truncatingRemainder(dividingBy: b)
            return .number(rest != 0 && (rest < 0) != (b < 0) ? rest + b : rest)
        }
    }

    private func joined(_ left: [Value], _ right: [Value]) throws(TemplateError) -> [Value] {
        try RenderBudget.check(elementCount: left.count + right.count)
        return left + right
    }

    private func repeated(_ left: Value, _ right: Value) throws(TemplateError) -> Value {
        let (value, number) = left.wholeNumber.map { (right, $0) } ?? (left, right.wholeNumber ?? 0)
        guard left.wholeNumber != nil || right.wholeNumber != nil else {
            throw Self.mismatch("*", left, right)
        }
        switch value {
        case .string(let text):
            let (count, times) = repetitions(of: text.utf8.count, number)
            try RenderBudget.check(byteCount: count)
            return .string(String(repeating: text, count: times))
        case .list(let items), .tuple(let items):
            let (count, times) = repetitions(of: items.all.count, number)
            try RenderBudget.check(elementCount: count)
            let repeated = Array(repeatElement(items.all, count: times).joined())
            if case .tuple = value { return try .tuple(of: repeated) }
            return try .list(of: repeated)
        default: throw Self.mismatch("*", left, right)
        }
    }

    /// The resulting length and repeat count when Python's `*` repeats a string or list of `count`
    /// elements `number` times.
    private func repetitions(of count: Int, _ number: Int) -> (count: Int, times: Int) {
        let times = count == 0 ? 0 : max(number, 0)
        let (product, isOver) = count.multipliedReportingOverflow(by: times)
        return (isOver ? .max : product, times)
    }

    private func integer(_ a: Int, _ operation: String, _ b: Int) throws(TemplateError) -> Value {
        let result: (partialValue: Int, overflow: Bool)
        switch operation {
        case "+": result = a.addingReportingOverflow(b)
        case "-": result = a.subtractingReportingOverflow(b)
        case "*": result = a.multipliedReportingOverflow(by: b)
        case "**":
            if b < 0 { return .number(try power(Double(a), Double(b))) }
            return .integer(try integerPower(a, b))
        default:
            guard b != 0 else { throw .failed("division by zero") }
            let (quotient, isOver) = a.dividedReportingOverflow(by: b)
            guard !isOver else { throw .failed("an integer overflows 64 bits") }
            let rest = a - quotient * b
            let isOff = rest != 0 && (rest < 0) != (b < 0)
            return .integer(
                operation == "//" ? (isOff ? quotient - 1 : quotient) : (isOff ? rest + b : rest))
        }
        guard !result.overflow else { throw .failed("an integer overflows 64 bits") }
        return .integer(result.partialValue)
    }

    private func integerPower(_ base: Int, _ exponent: Int) throws(TemplateError) -> Int {
        var result = 1
        if base == 1 || exponent == 0 { return 1 }
        if base == 0 { return 0 }
        if base == -1 { return exponent % 2 == 0 ? 1 : -1 }
        for _ in 0..<min(exponent, 64) {
            let (product, isOver) = result.multipliedReportingOverflow(by: base)
            guard !isOver else { throw .failed("an integer overflows 64 bits") }
            result = product
        }
        guard exponent <= 64 else { throw .failed("an integer overflows 64 bits") }
        return result
    }

    /// Evaluates Python's `**` on floating-point numbers. Only integer exponents and square roots
    /// are supported, which is all that chat templates need.
    private func power(_ base: Double, _ exponent: Double) throws(TemplateError) -> Double {
        if exponent == 0.5, base >= 0 { return base.squareRoot() }
        guard exponent == exponent.rounded(), exponent.magnitude <= 1_024 else {
            throw .failed("'**' is not supported with an exponent of \(exponent)")
        }
        var result = 1.0
        for _ in 0..<Int(exponent.magnitude) { result *= base }
        return exponent < 0 ? 1 / result : result
    }
}
