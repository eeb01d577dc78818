import Glibc
import Platform
import Primitives

/// Lets a test inject a fault in the middle of a response. With `BORED_TEST_HOLD=COUNT:PATH`, a
/// prompt pauses after that many tokens, creates the file, and continues once it is removed.
struct TestHold {
    let tokenCount: Int
    private let path: String

    init?() {
        let parts = environmentValue("BORED_TEST_HOLD")?.split(separator: ":", maxSplits: 1) ?? []
        guard parts.count == 2, let count = Int(parts[0]) else { return nil }
        (tokenCount, path) = (count, String(parts[1]))
    }

    func wait() {
        guard (try? Files.create([], at: path, mode: 0o600)) == true else { return }
        let end = SystemClock.now() + .minutes(5)
        while Files.byteCount(path) != nil, SystemClock.now() < end { usleep(1_000) }
    }
}
