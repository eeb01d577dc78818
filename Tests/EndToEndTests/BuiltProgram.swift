import Glibc
import Platform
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
        let own = CommandLine.arguments[0]
        let folders = [own, own + "/../..", ".build/release/x", ".build/debug/x"].map { path in
            path.split(separator: "/", omittingEmptySubsequences: false).dropLast()
                .joined(separator: "/")
        }
        return folders.map { $0 + "/" + name }.first { unsafe access($0, X_OK) == 0 }
    }

    /// Runs the program to completion.
    func run(_ arguments: [String]) throws -> TestProcess.Outcome {
        try TestProcess.run(path, arguments)
    }
}

extension Trait where Self == ConditionTrait {
    /// Skips a test if the program was not built alongside the tests.
    static func built(_ name: String) -> Self {
        .enabled(if: BuiltProgram.find(name) != nil, "needs the program \(name): make test")
    }
}
