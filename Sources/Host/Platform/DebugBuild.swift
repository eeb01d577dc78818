import Glibc

/// The unoptimized build for daily work. It computes the same bits as a release build, but is too
/// slow for real models and for benchmarks.
public enum DebugBuild {
    #if DEBUG
        public static let isRunning = true
    #else
        public static let isRunning = false
    #endif

    public static let warning =
        "This is a debug build of BoredMesh, which is several times slower. For real models, use "
        + "a release build: make package or make build."

    /// Prints the warning to standard error, once per process. Does nothing in a release build.
    public static func warn() {
        if isRunning { warnOnce }
    }

    private static let warnOnce: Void = {
        let line = Array((warning + "\n").utf8)
        // The count is the array's size.
        _ = unsafe write(STDERR_FILENO, line, line.count)
    }()
}
