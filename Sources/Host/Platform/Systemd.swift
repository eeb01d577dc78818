import Glibc

/// Controls and queries the installed services through `systemctl`.
package enum Systemd {
    /// Whether this machine was booted with systemd. See sd_booted(3).
    package static var isRunning: Bool {
        // The C string outlives the call.
        unsafe access("/run/systemd/system", F_OK) == 0
    }

    /// Runs `systemctl` with these arguments, and returns whether it succeeded.
    package static func control(_ arguments: [String]) -> Bool { run(["systemctl"] + arguments) }

    /// Whether a unit should start at boot, but is not running. It also works without D-Bus,
    /// through which users other than root reach systemd.
    package static func isStopped(_ unit: String) -> Bool {
        control(["is-enabled", unit, "--root=/"]) && !control(["is-active", unit])
            && Files.linkTarget("/run/systemd/units/invocation:" + unit + ".service") == nil
    }

    /// Restarts a systemd unit, however often it has been started lately, and returns whether its
    /// program was executed.
    package static func restart(_ unit: String) -> Bool {
        _ = control(["reset-failed", unit])
        return control(["restart", unit])
    }

    /// Whether a systemd unit's last run ended in an error, also while it waits to be restarted.
    package static func hasFailed(_ unit: String) -> Bool {
        let script = #"systemctl show --property=Result "$1" | grep -qvx Result=success"#
        return run(["sh", "-c", script, "sh", unit])
    }

    private static func run(_ words: [String]) -> Bool {
        isRunning
            && (try? ChildProcess(path: "/usr/bin/env", arguments: words, log: "/dev/null"))?.wait()
                == 0
    }
}
