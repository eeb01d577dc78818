/// An expression in a template's syntax tree.
indirect enum Expression: Sendable {
    case string(String)
    case integer(Int)
    case number(Double)
    case bool(Bool)
    case none
    case name(String)
    case list([Expression])
    case tuple([Expression])
    case mapping([(key: Expression, value: Expression)])
    case attribute(Expression, String)
    case item(Expression, Expression)
    case slice(Expression, from: Expression?, to: Expression?, by: Expression?)
    case call(Expression, Arguments)
    case filter(Expression, String, Arguments)
    case test(Expression, String, Arguments)
    case not(Expression)
    case minus(Expression)
    case plus(Expression)
    case and(Expression, Expression)
    case or(Expression, Expression)
    case binary(Expression, String, Expression)
    case concatenation([Expression])
    /// A Jinja comparison, possibly chained as in `a < b < c`: the first operand, then each
    /// operator with its right operand.
    case comparison(Expression, [(operation: String, right: Expression)])
    case conditional(condition: Expression, Expression, otherwise: Expression?)
}

/// The arguments of a call in a Jinja template, not yet evaluated.
struct Arguments: Sendable {
    var positional: [Expression] = []
    var named: [(name: String, value: Expression)] = []
    /// The expressions that a Jinja call unpacks into arguments, like Python's `*args` and
    /// `**kwargs`.
    var spread: Expression?
    var namedSpread: Expression?
}

/// The left side of a Jinja assignment: a name, a tuple to unpack into, or a namespace member.
indirect enum Target: Sendable {
    case name(String)
    case tuple([Target])
    /// An assignment target that is a member of a Jinja namespace, as in `{% set ns.count = 1 %}`.
    case member(String, String)
}

/// A use of a Jinja filter: its name and its unevaluated arguments.
struct FilterCall: Sendable {
    var name: String
    var arguments: Arguments
}

/// The parameters of a Jinja macro or `{% call %}` block.
struct MacroParameters: Sendable {
    var names: [String] = []
    /// The default values of a Jinja macro's trailing parameters.
    var defaults: [Expression] = []
}

/// A Jinja `for` loop, with its optional filter condition and `else` body.
struct Loop: Sendable {
    var target: Target
    var items: Expression
    var condition: Expression?
    var isRecursive: Bool
    var body: [Statement]
    var otherwise: [Statement]
}

/// A Jinja macro definition: its name, parameters and body.
struct Macro: Sendable {
    var name: String
    var signature: MacroParameters
    var body: [Statement]
}

/// A statement in a template's syntax tree.
indirect enum Statement: Sendable {
    case text(String)
    case output(Expression)
    case conditional([(condition: Expression, body: [Statement])], otherwise: [Statement])
    case loop(Loop)
    case assign(Target, Expression)
    case assignBlock(Target, [FilterCall], [Statement])
    case macro(Macro)
    case callBlock(MacroParameters, Expression, [Statement])
    case filterBlock([FilterCall], [Statement])
    case with([(target: Target, value: Expression)], [Statement])
    /// A Jinja block that only gives its body a new variable scope: `generation`, `block` or
    /// `autoescape`.
    case scope([Statement])
    case breakLoop
    case continueLoop
}
