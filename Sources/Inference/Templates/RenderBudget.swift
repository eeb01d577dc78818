import Primitives

/// Tracks the work of rendering one Jinja template against its limits, and owns the objects that
/// the rendering creates.
///
/// Scopes, loops and namespaces can form reference cycles and arbitrarily long chains. Emptying
/// each one at the end breaks the cycles and avoids deeply recursive deallocation.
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

    /// Counts steps of work, about one per value touched, against the limit for rendering a
    /// template. Throws once the limit is exceeded.
    func charge(_ count: Int = 1) throws(TemplateError) {
        stepCount += count
        guard stepCount <= Limits.templateStepCount else {
            throw .tooLarge("more than \(Limits.templateStepCount) steps")
        }
    }

    /// Counts the work of creating or scanning a string or list against a template's step limit, in
    /// proportion to its length. A loop that doubles a string does a lot of work in few iterations.
    func charge(for value: Value) throws(TemplateError) {
        switch value {
        case .string(let text):
            try Self.check(byteCount: text.utf8.count)
            try charge(text.utf8.count / 64)
        case .list(let items), .tuple(let items): try charge(items.all.count / 8)
        default: break
        }
    }

    /// The Jinja filters and string methods that cost extra steps. They process each character
    /// individually, and so take about twenty times as long as a copy.
    private static let dearNames: Set<String> = [
        "capitalize", "float", "indent", "int", "isalnum", "isalpha", "islower", "istitle",
        "isupper", "pprint", "splitlines", "swapcase", "title", "urlencode", "wordcount",
    ]

    /// Counts the work that a Jinja filter or method does to read a string or list against the
    /// template's step limit.
    func charge(for value: Value, readBy name: String) throws(TemplateError) {
        try charge(for: value)
        if case .string(let text) = value, Self.dearNames.contains(name) {
            try charge(text.utf8.count / 4)
        }
    }

    /// Throws if a string would exceed the size limit for template rendering. Call this before
    /// building the string.
    static func check(byteCount: Int) throws(TemplateError) {
        guard byteCount <= Limits.templateOutputByteCount else {
            throw .tooLarge("a string of more than \(Limits.templateOutputByteCount) bytes")
        }
    }

    /// Throws if a list would exceed the length limit for template rendering. Call this before
    /// building the list.
    static func check(elementCount: Int) throws(TemplateError) {
        guard elementCount <= Limits.templateElementCount else {
            throw .tooLarge("a list of more than \(Limits.templateElementCount) elements")
        }
    }

    /// Throws if a template's values would nest too deeply, since they are compared, printed and
    /// freed recursively.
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

/// Builds a string during template rendering, and throws before it exceeds the size limit.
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
