import Glibc
public import Testing

#if DEBUG
    public let isOptimized = false
#else
    public let isOptimized = true
#endif

// The environment does not change while tests run.
private let runsSlowTests = unsafe getenv("BORED_SLOW_TESTS") != nil || isOptimized

extension Trait where Self == ConditionTrait {
    /// Leaves a test or suite out of a debug build's run, unless `BORED_SLOW_TESTS` is set. A
    /// release build always runs it.
    public static var slow: Self { .enabled(if: runsSlowTests, "slow") }

    /// Marks a test that holds only in a release build. A debug build allocates for every closure.
    public static var optimized: Self { .enabled(if: isOptimized, "slow") }

    /// Marks a slow test that also has a requirement, which the comment names.
    public static func slow(
        requiring isMet: @autoclosure @escaping @Sendable () -> Bool, _ comment: Comment
    ) -> Self {
        runsSlowTests ? .enabled(if: isMet(), comment) : .slow
    }
}
