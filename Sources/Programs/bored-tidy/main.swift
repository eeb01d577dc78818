// Checks what a compiler doesn't: sizes, words, order, documents, and the purity of the cores.
//
//     bored-tidy [--root DIR] [--binary PATH] [--objects DIR] [--write]
//
// --write only rewrites the manual's generated pages.
// Prints `file:line: message` for each finding. Ends with 1 when there are any but warnings.
import Foundation

let options = Options(Array(CommandLine.arguments.dropFirst()))
let tree = Tree(root: options.root)
var findings = GeneratedPages(tree: tree).check(rewriting: options.writes)
if options.writes {
    for finding in findings { print(finding) }
    exit(findings.isEmpty ? 0 : 1)
}
var typeSizes = TypeSizes()
for path in tree.sources {
    let source = Source(path: path, text: tree.text(path))
    findings += checkSizes(source)
    findings += checkFunctions(source)
    findings += checkWords(source)
    findings += checkOrder(source)
    findings += checkImports(source)
    typeSizes.add(source)
}
findings += typeSizes.findings
for path in tree.texts { findings += checkLeftovers(path, tree.text(path)) }
findings += DocumentCheck(tree: tree, binary: options.binary).run()
findings += WordBudgets(tree: tree).check()
if let objects = options.objects { findings += checkPurity(objects) }
for finding in findings.sorted() { print(finding) }
let errorCount = findings.count { !$0.isWarning }
print(
    "bored-tidy: \(tree.sources.count) sources, \(tree.documents.count) documents, "
        + (findings.isEmpty
            ? "nothing to say" : "\(errorCount) errors, \(findings.count - errorCount) warnings"))
exit(errorCount == 0 ? 0 : 1)

/// The command-line options of the `bored-tidy` linter. An unknown option ends the program.
struct Options {
    var root = "."
    /// The path of a built `bored` executable, against whose subcommands and options the examples
    /// in the docs are checked.
    var binary: String?
    /// A release build directory, whose object files are checked for I/O in the cores.
    var objects: String?
    var writes = false

    init(_ arguments: [String]) {
        writes = arguments.contains("--write")
        var rest = arguments.filter { $0 != "--write" }[...]
        while let name = rest.popFirst() {
            guard let value = rest.popFirst() else { Self.refuse(name) }
            switch name {
            case "--root": root = value
            case "--binary": binary = value
            case "--objects": objects = value
            default: Self.refuse(name)
            }
        }
    }

    private static func refuse(_ name: String) -> Never {
        print("usage: bored-tidy [--root DIR] [--binary PATH] [--objects DIR] [--write]")
        print("It has no option '\(name)', or that lacks its value.")
        exit(64)
    }
}
