import Testing

/// `bored-tests`, which runs the test modules that are linked into it. It takes the options of
/// `swift test` that select and report tests.
@main struct Runner {
    static func main() async { await __swiftPMEntryPoint() as Never }
}
