import Commands
import Testing

/// Checks the examples and the common options with which each command's help begins.
struct ExampleTests {
    /// The words that a shell would pass to `bored`.
    private func arguments(of example: String) -> [String] {
        let words = example.matches(of: #/'([^']*)'|"([^"]*)"|(\S+)/#)
            .map { String($0.1 ?? $0.2 ?? $0.3 ?? "") }
        return Array(words.drop { $0 != "bored" }.dropFirst().prefix { !["<", ">"].contains($0) })
    }

    @Test(arguments: Program.specifications)
    func `a command has an example, and each one parses`(command: CommandSpecification) throws {
        #expect(command.examples.first?.contains("bored \(command.name)") == true)
        for example in command.examples {
            let words = arguments(of: example)
            let names = [words.prefix(2).joined(separator: " "), words[0]]
            let meant = try #require(Program.specifications.first { names.contains($0.name) })
            let rest = words.dropFirst(meant.name.split(separator: " ").count)
            #expect(throws: Never.self, "\(example)") {
                try ParsedArguments(Array(rest), of: meant)
            }
            #expect(example.count <= 78, "\(example) would be wrapped")
        }
    }

    @Test(arguments: Program.specifications)
    func `a long list of options begins with the common ones`(command: CommandSpecification) {
        #expect(command.options.count <= 16 || !command.commonOptions.isEmpty)
        #expect(command.commonOptions.allSatisfy(command.options.map(\.name).contains))
    }

    @Test(arguments: Program.specifications)
    func `help names every option, and only a listing the variables`(command: CommandSpecification)
    {
        let brief = Help.text(of: command, .brief).split(whereSeparator: \.isWhitespace)
        let listing = Help.text(of: command, .listing)
        for option in command.options {
            #expect(brief.contains("--\(option.name)"))
            #expect(listing.contains("\n  --\(option.name)"))
            #expect(listing.contains(option.environmentName))
        }
        #expect(!Help.text(of: command, .full).contains("(BORED_"))
    }
}
