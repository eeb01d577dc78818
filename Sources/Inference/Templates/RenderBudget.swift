import Primitives

/// Counts the work of one rendering against its limits, and owns the objects that it makes.
///
/// Scopes, loops and namespaces can refer to each other, in cycles and in chains of any length. At
/// the end of the rendering each is emptied: that breaks the cycles, and no long chain is freed
/// recursively.
final class RenderBudget {
    private var stepCount = 0
    private var scopes: [Scope] = []
    private var loops: [LoopState] = []
    private var namespaces: [Namespace] = []

    deinit {
        for scope in scopes { scope.empty() }
        for loop in loops { loop.empty() }
        for namespace in namespaces { namespace.empty() }
    }

    // MARK: limits

    /// Charges steps of work: about one for each value that is touched.
    func charge(_ count: Int = 1) throws(TemplateError) {
        stepCount += count
        guard stepCount <= Limits.templateStepCount else {
            throw .tooLarge("more than \(Limits.templateStepCount) steps")
        }
    }

    /// Charges for a text or list that is made or read through, by its length: a loop that doubles
    /// a text has few steps, and much work in the last ones.
    func charge(for value: Value) throws(TemplateError) {
        switch value {
        case .string(let text):
            try Self.check(byteCount: text.utf8.count)
            try charge(text.utf8.count / 64)
        case .list(let items), .tuple(let items): try charge(items.all.count / 8)
        default: break
        }
    }

    /// Filters and methods that look at each character by itself, and take some twenty times as
    /// long for a text as those that copy it.
    private static let dearNames: Set<String> = [
        "capitalize", "float", "indent", "int", "isalnum", "isalpha", "islower", "istitle",
        "isupper", "pprint", "splitlines", "swapcase", "title", "urlencode", "wordcount",
    ]

    /// Charges for a text or list that a filter or a method of this name reads.
    func charge(for value: Value, readBy name: String) throws(TemplateError) {
        try charge(for: value)
        if case .string(let text) = value, Self.dearNames.contains(name) {
            try charge(text.utf8.count / 4)
        }
    }

    /// Throws where a text would be too long. Called before the text is made.
    static func check(byteCount: Int) throws(TemplateError) {
        guard byteCount <= Limits.templateOutputByteCount else {
            throw .tooLarge("a text of more than \(Limits.templateOutputByteCount) bytes")
        }
    }

    /// Throws where a list would be too long. Called before the list is made.
    static func check(elementCount: Int) throws(TemplateError) {
        guard elementCount <= Limits.templateElementCount else {
            throw .tooLarge("a list of more than \(Limits.templateElementCount) elements")
        }
    }

    /// Throws where values would be nested too deeply: comparing, printing and freeing them is
    /// recursive.
    static func check(depth: Int) throws(TemplateError) {
        guard depth <= Limits.templateDepth else {
            throw .tooLarge("more than \(Limits.templateDepth) levels of nesting")
        }
    }

    // MARK: objects

    func scope(in parent: Scope?) throws(TemplateError) -> Scope {
        let scope = try Scope(parent: parent)
        scopes.append(scope)
        return scope
    }

    func loop(
        _ loop: Loop, over items: [Value], in scope: Scope, depth: Int
    ) -> LoopState {
        let state = LoopState(items: items, loop: loop, scope: scope, depth: depth)
        loops.append(state)
        return state
    }

    func namespace(_ members: Mapping) -> Namespace {
        let namespace = Namespace(members: members)
        namespaces.append(namespace)
        return namespace
    }
}

/// Builds a text, and throws before it gets longer than the limit.
struct TextWriter {
    private(set) var text = ""

    mutating func write(_ more: String) throws(TemplateError) {
        try RenderBudget.check(byteCount: text.utf8.count + more.utf8.count)
        text += more
    }

    mutating func write(_ scalar: Unicode.Scalar) throws(TemplateError) {
        try RenderBudget.check(byteCount: text.utf8.count + UTF8.width(scalar))
        text.unicodeScalars.append(scalar)
    }
}
