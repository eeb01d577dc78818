import Platform
import Sandbox
import Tasks
import TestGuests
import TestProcesses
import Testing
import Workloads

private let hasTools = ["dpkg-shlibdeps", "systemd-analyze"].allSatisfy {
    Files.byteCount("/usr/bin/" + $0) != nil
}

/// Builds the bored-jobs package and unpacks it in a temporary directory.
@Suite(.needsSandbox, .enabled(if: hasTools, "needs: sudo apt-get install dpkg-dev systemd"))
struct PackageTests {
    @Test func `the package has a working sandbox, Wasmtime's license and valid units`() throws {
        let directory = try TemporaryDirectory(prefix: "bored-jobs-package")
        let path = directory.path
        let script = """
            set -e
            dpkg-deb -x "$(COMPRESSION=none "$0/Packaging/deb-jobs.sh" $1)" $1
            grep -q 'Apache License' $1/usr/share/doc/bored-jobs/copyright.wasmtime
            cd $1/lib/systemd/system
            sed -i "s|^ExecStart=|&$1|" bored-job@.service
            systemd-analyze verify --man=no ./bored-job.socket ./bored-job@.service
            """
        let run = try TestProcess.shell(script, [Guests.root, path])
        // systemd only warns about a setting that it does not know.
        #expect(run.code == 0 && !run.output.contains("bored-job"), "\(run.output)")
        let installed = workload(SandboxRuntime(directory: path + "/usr/lib/bored-jobs"))
        #expect(try WebAssemblyVector.task.result(on: installed) == WebAssemblyVector.result)
    }
}
