import Primitives

/// A recursive-descent parser for Jinja's grammar.
struct Parser {
    let tokens: [Token]
    var index = 0
    private var depth = 0
    var loopDepth = 0
    /// The number of operators parsed so far in the current Jinja tag, which is limited to bound
    /// the syntax tree's depth.
    var operatorCount = 0

    init(tokens: [Token]) { self.tokens = tokens }

    mutating func template() throws(TemplateError) -> [Statement] {
        let body = try statements(until: [])
        guard current == .end else { throw syntaxError("an end tag has no matching block") }
        return body
    }

    var current: Token.Kind { tokens[index].kind }
    var next: Token.Kind { index + 1 < tokens.count ? tokens[index + 1].kind : .end }

    func syntaxError(_ text: String) -> TemplateError { .syntax(line: tokens[index].line, text) }

    mutating func advance() { if index + 1 < tokens.count { index += 1 } }

    mutating func skip(_ kind: Token.Kind) -> Bool {
        guard current == kind else { return false }
        advance()
        return true
    }

    mutating func skip(symbol: String) -> Bool { skip(.symbol(symbol)) }
    mutating func skip(keyword: String) -> Bool { skip(.name(keyword)) }

    mutating func expect(_ kind: Token.Kind) throws(TemplateError) {
        guard skip(kind) else { throw syntaxError("expected \(Self.text(kind)), not \(found)") }
    }

    mutating func expect(symbol: String) throws(TemplateError) { try expect(.symbol(symbol)) }

    mutating func name() throws(TemplateError) -> String {
        guard case .name(let name) = current else {
            throw syntaxError("expected a name, not \(found)")
        }
        advance()
        return name
    }

    var found: String { Self.text(current) }

    private static func text(_ kind: Token.Kind) -> String {
        switch kind {
        case .data: "text"
        case .variableBegin: "'{{'"
        case .variableEnd: "'}}'"
        case .blockBegin: "'{%'"
        case .blockEnd: "'%}'"
        case .name(let name): "'\(name)'"
        case .string: "a string"
        case .integer, .number: "a number"
        case .symbol(let symbol): "'\(symbol)'"
        case .end: "the end"
        }
    }

    /// Runs a Jinja parsing step one nesting level deeper. The depth limit keeps a template from
    /// exhausting the stack.
    mutating func nested<Result>(
        _ body: (inout Parser) throws(TemplateError) -> Result
    ) throws(TemplateError) -> Result {
        depth += 1
        defer { depth -= 1 }
        guard depth <= Limits.templateDepth else {
            throw .tooLarge("more than \(Limits.templateDepth) levels of nesting")
        }
        return try body(&self)
    }

    /// Counts an operator in the Jinja tag being parsed, and throws if there are too many. An
    /// expression such as `a + b + c` makes a syntax tree as deep as it is long.
    mutating func countOperator() throws(TemplateError) {
        operatorCount += 1
        guard operatorCount <= Limits.templateOperatorCount else {
            throw .tooLarge("more than \(Limits.templateOperatorCount) operators in one tag")
        }
    }
}

// MARK: statements

extension Parser {
    /// Parses Jinja statements until a block tag with one of these names, such as `endif`, and
    /// stops before that tag.
    mutating func statements(until ends: [String]) throws(TemplateError) -> [Statement] {
        var body: [Statement] = []
        while true {
            operatorCount = 0
            switch current {
            case .data(let text):
                body.append(.text(text))
                advance()
            case .variableBegin:
                advance()
                body.append(.output(try tuple()))
                try expect(.variableEnd)
            case .blockBegin:
                if case .name(let name) = next, ends.contains(name) { return body }
                advance()
                body += try nested { parser throws(TemplateError) in try parser.statement() }
            case .end:
                guard ends.isEmpty else {
                    throw syntaxError("\(ends.joined(separator: " or ")) is missing")
                }
                return body
            default: throw syntaxError("unexpected \(found)")
            }
        }
    }

    /// Parses a Jinja block's body, from the end of its opening tag through its closing tag.
    private mutating func body(until end: String) throws(TemplateError) -> [Statement] {
        let body = try openBody(until: [end])
        advance()
        return try closed(body)
    }

    /// Parses a Jinja block's body, and stops at the name of the tag that ends it, such as `else`
    /// or `endif`.
    private mutating func openBody(until ends: [String]) throws(TemplateError) -> [Statement] {
        _ = skip(symbol: ":")
        try expect(.blockEnd)
        let body = try statements(until: ends)
        advance()
        return body
    }

    /// Consumes the `%}` that ends a Jinja tag, and returns `result` unchanged.
    private mutating func closed<Result>(_ result: Result) throws(TemplateError) -> Result {
        try expect(.blockEnd)
        return result
    }

    private mutating func statement() throws(TemplateError) -> [Statement] {
        switch try name() {
        case "set": return [try assignment()]
        case "if": return [try ifStatement()]
        case "for": return [try forLoop()]
        case "macro":
            let name = try name()
            let signature = try signature()
            return [
                .macro(Macro(name: name, signature: signature, body: try isolatedBody("endmacro")))
            ]
        case "call":
            let signature = current == .symbol("(") ? try signature() : MacroParameters()
            let call = try expression()
            guard case .call = call else { throw syntaxError("a call block needs a call") }
            return [.callBlock(signature, call, try isolatedBody("endcall"))]
        case "filter": return [.filterBlock(try filterCalls(), try body(until: "endfilter"))]
        case "with": return [try withBlock()]
        case "generation": return [.scope(try isolatedBody("endgeneration"))]
        case "autoescape":
            _ = try expression()
            return [.scope(try body(until: "endautoescape"))]
        case "block":
            _ = try name()
            _ = skip(keyword: "scoped")
            _ = skip(keyword: "required")
            let body = try openBody(until: ["endblock"])
            advance()
            if case .name = current { advance() }
            return [.scope(try closed(body))]
        case "print": return try printStatement()
        case "break" where loopDepth > 0: return try closed([.breakLoop])
        case "continue" where loopDepth > 0: return try closed([.continueLoop])
        case let name: throw syntaxError("the tag '\(name)' is not supported here")
        }
    }

    /// Parses the body of a Jinja block, such as a macro, in which `break` can't refer to an
    /// enclosing loop.
    private mutating func isolatedBody(_ end: String) throws(TemplateError) -> [Statement] {
        let outside = loopDepth
        loopDepth = 0
        defer { loopDepth = outside }
        return try body(until: end)
    }

    private mutating func printStatement() throws(TemplateError) -> [Statement] {
        var outputs: [Statement] = []
        while current != .blockEnd {
            if !outputs.isEmpty { try expect(symbol: ",") }
            outputs.append(.output(try expression()))
        }
        return try closed(outputs)
    }

    private mutating func assignment() throws(TemplateError) -> Statement {
        let target = try target()
        if skip(symbol: "=") { return try closed(.assign(target, try tuple())) }
        let filters = current == .symbol("|") ? try filterCalls(beginsWithName: false) : []
        return .assignBlock(target, filters, try body(until: "endset"))
    }

    private mutating func ifStatement() throws(TemplateError) -> Statement {
        var branches: [(condition: Expression, body: [Statement])] = []
        while true {
            let condition = try tuple(allowsConditional: false)
            let body = try openBody(until: ["elif", "else", "endif"])
            branches.append((condition, body))
            switch try name() {
            case "elif": continue
            case "else": return .conditional(branches, otherwise: try self.body(until: "endif"))
            default: return try closed(.conditional(branches, otherwise: []))
            }
        }
    }

    private mutating func forLoop() throws(TemplateError) -> Statement {
        let target = try target(end: "in")
        try expect(.name("in"))
        let items = try tuple(allowsConditional: false, end: "recursive")
        let condition = skip(keyword: "if") ? try expression() : nil
        let isRecursive = skip(keyword: "recursive")
        loopDepth += 1
        let body: [Statement]
        do throws(TemplateError) {
            body = try openBody(until: ["endfor", "else"])
        } catch {
            throw error
        }
        loopDepth -= 1
        let otherwise = try name() == "else" ? try self.body(until: "endfor") : try closed([])
        return .loop(
            Loop(
                target: target, items: items, condition: condition, isRecursive: isRecursive,
                body: body, otherwise: otherwise))
    }

    private mutating func withBlock() throws(TemplateError) -> Statement {
        var values: [(target: Target, value: Expression)] = []
        while current != .blockEnd {
            if !values.isEmpty { try expect(symbol: ",") }
            let target = try target()
            try expect(symbol: "=")
            values.append((target, try expression()))
        }
        return .with(values, try body(until: "endwith"))
    }

    private mutating func signature() throws(TemplateError) -> MacroParameters {
        var signature = MacroParameters()
        try expect(symbol: "(")
        while current != .symbol(")") {
            if !signature.names.isEmpty { try expect(symbol: ",") }
            signature.names.append(try name())
            if skip(symbol: "=") {
                signature.defaults.append(try expression())
            } else if !signature.defaults.isEmpty {
                throw syntaxError("a parameter without a default follows one with a default")
            }
        }
        advance()
        return signature
    }

    private mutating func target(end: String? = nil) throws(TemplateError) -> Target {
        var targets: [Target] = []
        var isTuple = false
        repeat {
            if !targets.isEmpty, isTupleEnd(end) { break }
            targets.append(try simpleTarget())
            if current == .symbol(",") { isTuple = true }
        } while skip(symbol: ",")
        return isTuple ? .tuple(targets) : targets[0]
    }

    private mutating func simpleTarget() throws(TemplateError) -> Target {
        if skip(symbol: "(") {
            let inner = try nested { parser throws(TemplateError) in try parser.target() }
            try expect(symbol: ")")
            return inner
        }
        let first = try name()
        guard !["true", "false", "none", "True", "False", "None"].contains(first) else {
            throw syntaxError("can't assign to '\(first)'")
        }
        return skip(symbol: ".") ? .member(first, try name()) : .name(first)
    }

    func isTupleEnd(_ end: String?) -> Bool {
        switch current {
        case .variableEnd, .blockEnd, .symbol(")"), .symbol("="): true
        case .name(let name): name == end
        default: false
        }
    }
}

// MARK: expressions

extension Parser {
    /// Parses one Jinja expression, or several separated by commas as a tuple.
    mutating func tuple(
        allowsConditional: Bool = true, end: String? = nil, isInParentheses: Bool = false
    ) throws(TemplateError) -> Expression {
        var items: [Expression] = []
        var isTuple = false
        while true {
            if !items.isEmpty { try expect(symbol: ",") }
            if isTupleEnd(end) { break }
            items.append(allowsConditional ? try expression() : try or())
            guard current == .symbol(",") else { break }
            isTuple = true
        }
        if !isTuple {
            if let first = items.first { return first }
            guard isInParentheses else { throw syntaxError("expected an expression, not \(found)") }
        }
        return .tuple(items)
    }

    mutating func expression() throws(TemplateError) -> Expression {
        try nested { parser throws(TemplateError) in try parser.conditional() }
    }

    private mutating func conditional() throws(TemplateError) -> Expression {
        var value = try or()
        while skip(keyword: "if") {
            try countOperator()
            let condition = try or()
            let otherwise: Expression? = skip(keyword: "else") ? try expression() : nil
            value = .conditional(condition: condition, value, otherwise: otherwise)
        }
        return value
    }

    private mutating func or() throws(TemplateError) -> Expression {
        var left = try and()
        while skip(keyword: "or") {
            try countOperator()
            left = .or(left, try and())
        }
        return left
    }

    private mutating func and() throws(TemplateError) -> Expression {
        var left = try not()
        while skip(keyword: "and") {
            try countOperator()
            left = .and(left, try not())
        }
        return left
    }

    private mutating func not() throws(TemplateError) -> Expression {
        guard skip(keyword: "not") else { return try comparison() }
        return .not(try nested { parser throws(TemplateError) in try parser.not() })
    }

    private mutating func comparison() throws(TemplateError) -> Expression {
        let left = try sum()
        var rest: [(operation: String, right: Expression)] = []
        while true {
            if case .symbol(let symbol) = current,
                ["==", "!=", "<", "<=", ">", ">="].contains(symbol)
            {
                advance()
                rest.append((symbol, try sum()))
            } else if skip(keyword: "in") {
                rest.append(("in", try sum()))
            } else if current == .name("not"), next == .name("in") {
                advance()
                advance()
                rest.append(("not in", try sum()))
            } else {
                return rest.isEmpty ? left : .comparison(left, rest)
            }
        }
    }

    private mutating func sum() throws(TemplateError) -> Expression {
        var left = try concatenation()
        while case .symbol(let symbol) = current, symbol == "+" || symbol == "-" {
            advance()
            try countOperator()
            left = .binary(left, symbol, try concatenation())
        }
        return left
    }

    private mutating func concatenation() throws(TemplateError) -> Expression {
        var parts = [try product()]
        while skip(symbol: "~") {
            try countOperator()
            parts.append(try product())
        }
        return parts.count == 1 ? parts[0] : .concatenation(parts)
    }

    private mutating func product() throws(TemplateError) -> Expression {
        var left = try power()
        while case .symbol(let symbol) = current, ["*", "/", "//", "%"].contains(symbol) {
            advance()
            try countOperator()
            left = .binary(left, symbol, try power())
        }
        return left
    }

    private mutating func power() throws(TemplateError) -> Expression {
        var left = try unary(hasFilters: true)
        while skip(symbol: "**") {
            try countOperator()
            left = .binary(left, "**", try unary(hasFilters: true))
        }
        return left
    }

    private mutating func unary(hasFilters: Bool) throws(TemplateError) -> Expression {
        var value: Expression
        if skip(symbol: "-") {
            value = .minus(
                try nested { parser throws(TemplateError) in try parser.unary(hasFilters: false) })
        } else if skip(symbol: "+") {
            value = .plus(
                try nested { parser throws(TemplateError) in try parser.unary(hasFilters: false) })
        } else {
            value = try primary()
        }
        value = try postfix(value)
        return hasFilters ? try filtered(value) : value
    }

    mutating func primary() throws(TemplateError) -> Expression {
        switch current {
        case .name(let name):
            advance()
            switch name {
            case "true", "True": return .bool(true)
            case "false", "False": return .bool(false)
            case "none", "None": return .none
            default: return .name(name)
            }
        case .string(var text):
            advance()
            while case .string(let more) = current {
                text += more
                advance()
            }
            return .string(text)
        case .integer(let value):
            advance()
            return .integer(value)
        case .number(let value):
            advance()
            return .number(value)
        case .symbol("("):
            advance()
            let inner = try nested { parser throws(TemplateError) in
                try parser.tuple(isInParentheses: true)
            }
            try expect(symbol: ")")
            return inner
        case .symbol("["):
            advance()
            return .list(try items(until: "]"))
        case .symbol("{"): return try mapping()
        default: throw syntaxError("expected an expression, not \(found)")
        }
    }

    mutating func items(until end: String) throws(TemplateError) -> [Expression] {
        var items: [Expression] = []
        while current != .symbol(end) {
            if !items.isEmpty { try expect(symbol: ",") }
            if current == .symbol(end) { break }
            items.append(try expression())
        }
        advance()
        return items
    }

    private mutating func mapping() throws(TemplateError) -> Expression {
        advance()
        var members: [(key: Expression, value: Expression)] = []
        while current != .symbol("}") {
            if !members.isEmpty { try expect(symbol: ",") }
            if current == .symbol("}") { break }
            let key = try expression()
            try expect(symbol: ":")
            members.append((key, try expression()))
        }
        advance()
        return .mapping(members)
    }
}

// MARK: postfix operators

/// Parsing of Jinja's postfix syntax: attribute access, subscripts, calls, filters and tests.
extension Parser {
    mutating func postfix(_ first: Expression) throws(TemplateError) -> Expression {
        var value = first
        while true {
            try countOperator()
            switch current {
            case .symbol("."):
                advance()
                if case .integer(let position) = current {
                    advance()
                    value = .item(value, .integer(position))
                } else {
                    value = .attribute(value, try name())
                }
            case .symbol("["):
                advance()
                value = try subscripted(value)
            case .symbol("("): value = .call(value, try arguments())
            default: return value
            }
        }
    }

    private mutating func subscripted(_ value: Expression) throws(TemplateError) -> Expression {
        let from: Expression? = current == .symbol(":") ? nil : try expression()
        guard skip(symbol: ":") else {
            guard let from else { throw syntaxError("expected an index, not \(found)") }
            if current == .symbol(",") {
                advance()
                let rest = try items(until: "]")
                return .item(value, .tuple([from] + rest))
            }
            try expect(symbol: "]")
            return .item(value, from)
        }
        func isAtEnd() -> Bool { current == .symbol("]") || current == .symbol(":") }
        let to: Expression? = isAtEnd() ? nil : try expression()
        let by: Expression? = skip(symbol: ":") && !isAtEnd() ? try expression() : nil
        try expect(symbol: "]")
        return .slice(value, from: from, to: to, by: by)
    }

    mutating func filtered(_ first: Expression) throws(TemplateError) -> Expression {
        var value = first
        while true {
            try countOperator()
            switch current {
            case .symbol("|"):
                advance()
                let call = try filterCall()
                value = .filter(value, call.name, call.arguments)
            case .name("is"):
                advance()
                value = try test(value)
            case .symbol("("): value = .call(value, try arguments())
            default: return value
            }
        }
    }

    private mutating func filterCall() throws(TemplateError) -> FilterCall {
        var name = try name()
        while skip(symbol: ".") { name += "." + (try self.name()) }
        let arguments = current == .symbol("(") ? try arguments() : Arguments()
        return FilterCall(name: name, arguments: arguments)
    }

    /// Parses a sequence of Jinja filters separated by `|`. In a filter block, the first one has no
    /// leading `|`.
    mutating func filterCalls(beginsWithName: Bool = true) throws(TemplateError) -> [FilterCall] {
        var calls: [FilterCall] = beginsWithName ? [try filterCall()] : []
        while skip(symbol: "|") { calls.append(try filterCall()) }
        return calls
    }

    private mutating func test(_ value: Expression) throws(TemplateError) -> Expression {
        let isNegated = skip(keyword: "not")
        let name = try name()
        var arguments = Arguments()
        switch current {
        case .symbol("("): arguments = try self.arguments()
        case .name("else"), .name("or"), .name("and"): break
        case .name("is"): throw syntaxError("tests can't be chained")
        case .name, .string, .integer, .number, .symbol("["), .symbol("{"):
            arguments.positional = [try postfix(try primary())]
        default: break
        }
        let test = Expression.test(value, name, arguments)
        return isNegated ? .not(test) : test
    }

    mutating func arguments() throws(TemplateError) -> Arguments {
        try expect(symbol: "(")
        var arguments = Arguments()
        var isFirst = true
        while current != .symbol(")") {
            if !isFirst { try expect(symbol: ",") }
            if current == .symbol(")") { break }
            isFirst = false
            if skip(symbol: "*") {
                guard arguments.spread == nil else {
                    throw syntaxError("more than one '*' argument")
                }
                arguments.spread = try expression()
            } else if skip(symbol: "**") {
                guard arguments.namedSpread == nil else {
                    throw syntaxError("more than one '**' argument")
                }
                arguments.namedSpread = try expression()
            } else if case .name(let name) = current, next == .symbol("=") {
                advance()
                advance()
                arguments.named.append((name, try expression()))
            } else {
                guard arguments.named.isEmpty, arguments.spread == nil else {
                    throw syntaxError("a positional argument follows a keyword argument")
                }
                arguments.positional.append(try expression())
            }
        }
        advance()
        return arguments
    }
}
