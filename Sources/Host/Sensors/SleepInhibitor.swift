import Platform
package import Primitives

/// Keeps this computer from suspending while it has work, with one of logind's inhibitor locks.
///
/// A child process, systemd-inhibit(1), holds the lock, and ends when this process does. By
/// default, logind ignores such a lock when the lid is closed (logind.conf(5)).
package struct SleepInhibitor: ~Copyable {
    /// How long the lock outlasts the work, which covers the pause between the turns of a chat.
    package static let gracePeriod = Interval.minutes(2)
    /// How long a refusal stands before the lock is requested again.
    package static let retryInterval = Interval.minutes(1)

    /// Why the latest lock was refused or lost, in the words of systemd-inhibit.
    package private(set) var refusal: String?
    private let environment: [String]
    private let busPath: String
    private var holder: SupervisedProcess?
    private var releaseAt = Instant.origin
    private var nextAttempt = Instant.origin

    /// - Parameter busPath: The socket of the system bus. Without it, there is no logind to ask.
    package init(
        environment: [String] = SupervisedProcess.ownEnvironment,
        busPath: String = "/run/dbus/system_bus_socket"
    ) {
        (self.environment, self.busPath) = (environment, busPath)
    }

    /// Takes the lock when work begins, and releases it once the grace period has passed.
    package mutating func update(isWorking: Bool, at now: Instant) {
        if isWorking { releaseAt = now + Self.gracePeriod }
        if holder == nil {
            if isWorking, nextAttempt <= now { acquire(at: now) }
        } else if holder?.exitCode() != nil {
            let errors = holder?.read(patience: .zero).errors ?? []
            let line = String(decoding: errors.prefix { $0 >= 0x20 }.prefix(200), as: UTF8.self)
            refusal = line.isEmpty ? "systemd-inhibit has ended" : line
            holder = nil
            nextAttempt = now + Self.retryInterval
        } else {
            refusal = nil
            if releaseAt <= now { release() }
        }
    }

    private mutating func acquire(at now: Instant) {
        let words = [
            "systemd-inhibit", "--what=sleep", "--mode=block", "--who=BoredMesh",
            "--why=Working for your computers", "sleep", "infinity",
        ]
        if Files.permissions(busPath) != nil {
            holder = try? SupervisedProcess(
                path: "/usr/bin/env", arguments: words, environment: environment, isDetached: true)
        }
        if holder == nil { nextAttempt = now + Self.retryInterval }
    }

    package mutating func release() {
        guard let process = holder.take() else { return }
        process.stop(isForced: true)
        for _ in 0..<200 {
            guard process.exitCode() == nil else { return }
            _ = process.read(patience: .milliseconds(5))
        }
    }
}
