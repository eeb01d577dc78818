import Glibc
import Platform
import TestFigures
import TestProcesses
import Testing

/// An executable that was built alongside these tests.
struct BuiltProgram {
    let path: String

    /// Throws if the program was not built. Tests that need it have the `.built` trait.
    init(_ name: String) throws {
        Self.keepToOneself
        path = try #require(Self.find(name), "no program \(name) beside the tests")
    }

    /// Keeps the processes that tests start from announcing themselves on this machine's network.
    /// Tests in their own network namespaces opt back in.
    private static let keepToOneself: Void = {
        // The C strings outlive the call, which runs only once.
        _ = unsafe setenv("BORED_NO_LOCAL_DISCOVERY", "1", 1)
    }()

    fileprivate static func find(_ name: String) -> String? {
        let own = CommandLine.arguments[0].split(separator: "/", omittingEmptySubsequences: false)
        let path = (own.dropLast() + [name[...]]).joined(separator: "/")
        return unsafe access(path, X_OK) == 0 ? path : nil
    }

    /// Runs the program to completion.
    func run(_ arguments: [String]) throws -> TestProcess.Outcome {
        try TestProcess.run(path, arguments)
    }
}

extension Trait where Self == ConditionTrait {
    /// Skips a test if the program was not built alongside the tests. A test with real processes
    /// counts as slow unless it is `isQuick`.
    static func built(_ name: String, isQuick: Bool = false) -> Self {
        let isBuilt = BuiltProgram.find(name) != nil
        let reason: Comment = "needs the program \(name): make test"
        return isQuick ? .enabled(if: isBuilt, reason) : .slow(requiring: isBuilt, reason)
    }
}
