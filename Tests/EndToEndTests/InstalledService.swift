import Glibc
import Platform
import TestProcesses
import Testing

/// A sandbox with the installed service's directories and users, in which tests run shell scripts.
/// It has its own /etc, /run, /var/lib and processes, and its own network unless it uses the test's
/// servers. Processes that a script leaves running end with the script.
///
/// The user `ann` has a private home directory. `as USER COMMAND...` runs a command as a user.
final class InstalledService {
    private static let beginning = #"""
        set -eu
        # Other users don't share the caller's settings.
        for name in $(compgen -e); do
            [[ $name =~ ^(PATH|LD_LIBRARY_PATH|HOME|place|bored|BORED_NO_.*|HF_ENDPOINT)$ ]] \
                || unset "$name"
        done
        ip link set lo up
        cp -a /etc "$place/etc" && mount --bind "$place/etc" /etc
        mount -t tmpfs tmpfs /var/lib && mount -t tmpfs tmpfs /run
        mkdir -p /run/systemd/system /etc/bored "$place/home" "$place/bin"
        printf 'bored:x:4240:4240::/var/lib/bored:/bin/false\n' >> /etc/passwd
        printf 'ann:x:4241:4241::%s/home:/bin/sh\n' "$place" >> /etc/passwd
        printf 'bored:x:4240:\nann:x:4241:\n' >> /etc/group
        install -d -o bored -g bored -m 750 /var/lib/bored
        chmod 711 "$place" && chown ann:ann "$place/home" && chmod 700 "$place/home"
        # What the service's manager is told.
        printf '#!/bin/sh\necho "$@" >> /run/systemctl\n' > "$place/bin/systemctl"
        chmod 755 "$place/bin/systemctl"
        PATH=$place/bin:$PATH
        as() {
            user=$1 && shift
            setpriv --reuid "$user" --regid "$user" --init-groups \
                env HOME="$(getent passwd "$user" | cut -d : -f 6)" "$@"
        }
        # What the service's units run.
        service() { as bored env BORED_DATA=/var/lib/bored BORED_GROUP=bored "$bored" "$@"; }
        # `sudo bored` of ann, as sudo's manual has its variables.
        sudo_bored() { env HOME=/root SUDO_UID=4241 SUDO_GID=4241 "$bored" "$@"; }

        """#

    private let place: TemporaryDirectory
    private let program: String

    init() throws {
        program = try BuiltProgram("bored").path
        place = try TemporaryDirectory(prefix: "bored-service")
    }

    /// Ann's home directory, which only she can read.
    var home: String { place.path + "/home" }

    /// Runs a script to completion.
    ///
    /// - Parameter hub: The address of the test's mock Hugging Face server.
    func run(_ script: String, hub: String? = nil) throws -> TestProcess.Outcome {
        let variables = [
            "place=" + place.path, "bored=" + program,
            // The sandbox's node may share the host's network.
            "BORED_NO_PORT_MAPPING=1", "BORED_NO_LOCAL_DISCOVERY=1",
            "HF_ENDPOINT=" + (hub ?? "http://127.0.0.1:9"),
        ]
        return try TestProcess.run(
            "/usr/bin/env",
            variables + [
                "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
            ] + (hub == nil ? ["--net"] : [])
                + ["bash", "-c", Self.beginning + script])
    }

    /// Whether this process can create the sandbox, and other users can run the program.
    static let canBeMade = (try? tryOut()) == true

    private static func tryOut() throws -> Bool {
        let service = try InstalledService()
        return try service.run("as ann \"$bored\" --version").code == 0
    }
}
