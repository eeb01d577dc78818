import Commands
import Glibc
import Platform
import TestProcesses
import Testing

/// Checks that the man pages and completions cover every command specification.
struct HelpTests {
    @Test(
        .built("bored"),
        .enabled(
            if: unsafe getenv("BORED_COMMIT")?.pointee ?? 0 != 0,
            "needs a commit ID: make test, in a Git checkout"))
    func `the version names the commit that make built`() throws {
        // The environment does not change while tests run.
        let commit = unsafe getenv("BORED_COMMIT").map { unsafe String(cString: $0) } ?? ""
        let output = try ProcessMesh(named: "version").run(["--version"]).output
        let ending = " (\(commit))\n" + (DebugBuild.isRunning ? DebugBuild.warning + "\n" : "")
        #expect(output.hasPrefix("bored ") && output.hasSuffix(ending), "\(output)")
    }

    @Test func `the manual page names every command and every option`() {
        let page = Manual.page(of: Program.specifications).replacing("\\-", with: "-")
        let sections = page.split(separator: "\n.S")
        for command in Program.specifications {
            let section = sections.first { section in
                section.hasPrefix("S bored \(command.name)\n")
                    || section.hasPrefix("S bored \(command.name) \\fI")
            }
            #expect(section != nil, "\(command.name)")
            for option in command.options {
                #expect(
                    section?.contains("\\fB--\(option.name)\\fR") == true,
                    "\(command.name) --\(option.name)")
            }
        }
    }

    @Test(arguments: Completions.Shell.allCases)
    func `completions name every command and every option`(shell: Completions.Shell) {
        let lines = Completions.script(for: shell, of: Program.specifications)
            .split(separator: "\n")
        for command in Program.specifications {
            for word in command.name.split(separator: " ") {
                #expect(lines.contains { $0.contains(word) }, "\(command.name)")
            }
            // The part of the script from this command to the next.
            let start: (Substring) -> Bool = { line in
                shell == .fish
                    ? line.contains("'__bored_in \(command.name)'")
                    : line.hasPrefix("    '\(command.name)')")
            }
            let part = lines.drop { !start($0) }.prefix { line in
                shell == .fish ? start(line) : !line.hasSuffix(";;")
            }
            for option in command.options {
                let word = shell == .fish ? "-l \(option.name) " : "--\(option.name)"
                #expect(part.contains { $0.contains(word) }, "\(command.name) \(word)")
            }
        }
    }

    @Test(arguments: Program.specifications) func `each command has a page of its own`(
        command: CommandSpecification
    ) {
        let page = Manual.page(of: command, among: Program.specifications)
        let text = page.replacing("\\-", with: "-")
        let name = "bored-" + command.name.replacing(" ", with: "-")
        #expect(text.hasPrefix(".TH \(name.uppercased()) 1 "))
        #expect(text.contains("\n.SH NAME\n\(name) - \(command.summary)\n"))
        for option in command.options {
            #expect(text.contains("\\fB--\(option.name)\\fR"), "\(option.name)")
        }
    }
}

/// Tests shell completion of model names on a real terminal.
@Suite(.serialized, .built("bored")) struct CompletionProcessTests {
    private let mesh: ProcessMesh

    init() throws {
        mesh = try ProcessMesh(named: "completion")
        let file = try TinyModelFile().write(in: mesh)
        for name in ["My Notes", "notes:q4"] {
            let run = try mesh.run(["model", "import", file, "--name", name, "--data", data])
            try #require(run.code == 0, "\(run.output)")
            _ = try TinyModelFile(usesQ8: true).write(in: mesh)
        }
    }

    private var data: String { mesh.data(1) }

    @Test func `the names of models are one a line, the one of the program among them`() throws {
        let run = try mesh.run(["help", "--model-names"])
        #expect(run.code == 0 && run.output.split(separator: "\n").contains("boredling"))
    }

    @Test(
        .enabled(
            if: unsafe access("/bin/bash", X_OK) == 0, "needs bash: sudo apt-get install bash"),
        arguments: [
            ("chat My", "chat My\\ Notes"), ("prompt --model my\\ n", "My\\ Notes"),
            ("prompt --model NOTES:", "prompt --model NOTES:q4"),
            ("node --model=notes:q", "node --model=notes:q4"),
            ("chat \"my n", "My Notes\""), ("chat bored", "chat boredling"),
        ])
    func `bash completes names with blanks and colons`(typed: String, completed: String) throws {
        let folder = mesh.program.split(separator: "/").dropLast().joined(separator: "/")
        let terminal = try TerminalProcess(
            "PATH=/\(folder):/usr/bin:/bin",
            ["BORED_DATA=\(data)", "PS1=ready ", "TERM=dumb", "/bin/bash", "--norc", "--noprofile"])
        try terminal.wait(for: "ready ")
        terminal.type("source <(bored help --completions bash); PS1='go '\r")
        try terminal.wait(for: "\ngo ")
        terminal.type("bored \(typed)\t")
        try terminal.wait(for: completed)
        terminal.type("\u{15}exit\r")
        _ = terminal.finish()
    }
}
