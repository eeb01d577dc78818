import Foundation

/// Symbols that a core's object files must not reference, because they do I/O or read the system.
private let bannedSymbols = [
    Rule("15ContinuousClock|15SuspendingClock", "a clock"),
    symbols("a clock", "clock_gettime gettimeofday time clock"),
    Rule("swift_stdlib_random|27SystemRandomNumber|randombytes", "entropy"),
    symbols("entropy", "getrandom random rand arc4random arc4random_buf"),
    Rule("^swift_(task|continuation|asyncLet|job)_|ScE|_Concurrency", "a task"),
    symbols(
        "a socket",
        "socket bind connect send sendto sendmsg sendmmsg recv recvfrom recvmsg recvmmsg poll"),
    symbols(
        "a file",
        "open open64 openat read pread pread64 write pwrite pwrite64 close fopen fopen64 fread "
            + "fwrite mmap mmap64 munmap"),
    symbols("the environment", "getenv secure_getenv"),
    Rule("^(pthread|sem|dispatch|thrd|mtx)_|^syscall$", "a thread"),
    Rule("10Foundation|20FoundationEssentials", "Foundation"),
    Rule(#"^\$ss5print_9separator"#, "the standard output"),
    symbols("the standard output", "puts printf"),
    // The functions of CLinux.
    Rule(
        "^bored_(monotonic|wall|entropy|udp|local|resolve|interfaces|event|poll|signals|thread|"
            + "gate|memory)",
        "the machine"),
]

/// Builds a lint rule that bans each of the space-separated linker symbols from a sans-I/O core, by
/// exact name.
private func symbols(_ reason: String, _ names: String) -> Rule {
    Rule("^(" + names.split(separator: " ").joined(separator: "|") + ")$", reason)
}

/// Checks that the sans-I/O cores do no I/O, by looking for banned undefined symbols in their
/// object files in a release build directory.
func checkPurity(_ folder: String) -> [Finding] {
    var findings: [Finding] = []
    let tool = ["/usr/bin/nm", "/usr/bin/llvm-nm"].first {
        FileManager.default.isExecutableFile(atPath: $0)
    }
    guard let tool else {
        return [Finding(path: folder, line: 1, message: "nm is missing: install binutils")]
    }
    var objectCount = 0
    for module in cores.sorted() {
        let build = "\(folder)/\(module).build"
        let names = (try? FileManager.default.contentsOfDirectory(atPath: build)) ?? []
        let objects = names.filter { $0.hasSuffix(".o") }.sorted()
        objectCount += objects.count
        // Each line is `PATH: U SYMBOL`.
        let listing = output(of: tool, ["-u", "-A"] + objects.map { build + "/" + $0 })
        let uses = Dictionary(grouping: listing.split(separator: "\n")) {
            String($0.split(separator: " ").last ?? "")
        }
        for (symbol, lines) in uses {
            for message in judge(symbol) {
                let paths = lines.map { String($0.prefix { $0 != ":" }) }
                findings += paths.map { Finding(path: $0, line: 1, message: message) }
            }
        }
    }
    if objectCount == 0 {
        findings.append(Finding(path: folder, line: 1, message: "no objects: make a release build"))
    }
    return findings
}

private func judge(_ symbol: String) -> [String] {
    // `open@GLIBC_2.2.5` is `open`.
    let name = String(symbol.prefix { $0 != "@" })
    return bannedSymbols.compactMap { rule in
        rule.violation(in: name).map { _ in "the core asks for \(rule.reason): \(name)" }
    }
}
