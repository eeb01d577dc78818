import Glibc
import Platform
package import Primitives

/// The error of a wait that has reached its deadline.
package struct Timeout: Error, CustomStringConvertible {
    package let description: String
}

/// Calls `look` until it returns a value. This is how tests wait for another thread or process.
///
/// - Parameters:
///   - limit: Only guards against hangs. A test must not depend on how long something takes.
///   - logs: What to show if the limit is reached, such as the nodes' logs.
@discardableResult
package func eventually<Value>(
    within limit: Interval = .seconds(30), showing logs: @autoclosure () -> String = "",
    file: String = #fileID, line: Int = #line, _ look: () throws -> Value?
) throws -> Value {
    let start = SystemClock.now()
    while true {
        // Reading the clock first guarantees one more look after a stall of this thread.
        let waited = SystemClock.now().since(start)
        if let value = try look() { return value }
        guard waited < limit else {
            throw Timeout(
                description: "\(file):\(line): still waiting after \(waited.milliseconds) ms\n"
                    + logs())
        }
        // Backing off keeps short waits short, and long ones cheap.
        usleep(UInt32(min(max(waited.nanoseconds / 10_000, 500), 250_000)))
    }
}

/// Waits until a condition holds.
package func eventually(
    within limit: Interval = .seconds(30), showing logs: @autoclosure () -> String = "",
    file: String = #fileID, line: Int = #line, _ isMet: () throws -> Bool
) throws {
    _ = try eventually(within: limit, showing: logs(), file: file, line: line) { () -> Bool? in
        try isMet() ? true : nil
    }
}
