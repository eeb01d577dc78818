import Commands
import Glibc
import Platform
import TestProcesses
import Testing

private let hasTools = ["dpkg-deb", "dpkg-shlibdeps", "make", "strip"].allSatisfy { tool in
    // The C string outlives the call.
    unsafe access("/usr/bin/" + tool, X_OK) == 0
}

/// Tests the Debian package, built from the program alongside the tests.
@Suite(
    .built("bored"), .enabled(if: hasTools, "needs packaging tools: sudo apt-get install dpkg-dev"))
struct PackageTests {
    /// Runs a tool and returns its output.
    private func run(_ tool: String, _ arguments: [String], in folder: String) throws -> String {
        let run = try TestProcess.run("/usr/bin/" + tool, arguments)
        try #require(run.code == 0, "\(tool): \(run.output)")
        return run.output
    }

    private func text(_ path: String) throws -> String {
        String(decoding: try FileBytes.read(path), as: UTF8.self)
    }

    /// Resolves symbolic links, because some builds reach the sources through one.
    private func whole(_ path: String) throws -> String {
        let path = unsafe realpath(path, nil)
        defer { unsafe free(path) }
        return try unsafe String(cString: #require(path))
    }

    /// The source directory.
    private func sources() throws -> String {
        "/" + (try whole(#filePath)).split(separator: "/").dropLast(3).joined(separator: "/")
    }

    private func makePackage(in folder: String) throws -> String {
        _ = try run(
            "make",
            [
                "-C", try sources(), "package", "BORED=\(try whole(BuiltProgram("bored").path))",
                "PACKAGES=\(folder)", "COMPRESSION=none", "SOURCE_DATE_EPOCH=1797796800",
            ], in: folder)
        let name = try run("find", [folder, "-name", "bored_*.deb"], in: folder)
        return String(name.prefix { !$0.isNewline })
    }

    @Test func `the package has the program, its texts, its services and their settings`() throws {
        let place = try TemporaryDirectory(prefix: "bored-package-test")
        let folder = place.path
        let package = try makePackage(in: folder)
        let files = try run("dpkg-deb", ["-c", package], in: folder).split(separator: "\n")
            .map { $0.split(separator: " ") }.filter { $0[0].hasPrefix("-") }
        #expect(files.allSatisfy { $0[1] == "root/root" })
        let modes = Dictionary(uniqueKeysWithValues: files.map { (String($0[5]), String($0[0])) })
        let programs = ["./usr/bin/bored", "./usr/share/bored/services.sh"]
        for program in programs { #expect(modes[program] == "-rwxr-xr-x") }
        // dpkg would ask about edited files there.
        #expect(!modes.keys.contains { $0.hasPrefix("./etc/") })
        let others = modes.filter { !programs.contains($0.key) }
        #expect(Set(others.values) == ["-rw-r--r--"])
        for name in [
            "man/man1/bored.1.gz", "bash-completion/completions/bored",
            "zsh/vendor-completions/_bored", "fish/vendor_completions.d/bored.fish",
            "doc/bored/copyright", "doc/bored/manual/docs/README.md",
        ] {
            #expect(modes["./usr/share/" + name] != nil, "\(name)")
        }
        _ = try run("dpkg-deb", ["-R", package, folder + "/all"], in: folder)
        #expect(try text(folder + "/all/DEBIAN/control").contains("libsodium23"))
        for service in ["node", "serve"] { try check(service, in: folder + "/all") }
    }

    @Test(
        .enabled(
            if: unsafe access("/usr/bin/git", X_OK) == 0, "needs Git: sudo apt-get install git"))
    func `a package of a later commit is an upgrade, and one of changed sources, too`() throws {
        let place = try TemporaryDirectory(prefix: "bored-version-test")
        let folder = place.path
        let script = #"""
            set -eu
            mkdir "$1/Packaging"
            cp "$2"/Packaging/{version.sh,commit,.gitattributes} "$1/Packaging"
            cd "$1"
            version() { Packaging/version.sh 0.1.0 | cut -d ' ' -f 1; }
            plain=$(version)
            git init -q .
            commit() {
                git add Packaging
                GIT_COMMITTER_DATE="$1 +0200" git -c user.name=a -c user.email=a@b.example \
                    commit -q --allow-empty -m "$1"
            }
            commit 2026-12-19T23:30:00
            first=$(version) && test "$first" = "$(version)"
            echo >> Packaging/version.sh && changed=$(version)
            commit 2026-12-20T00:10:00
            second=$(version)
            mkdir "$1/archive" && git archive HEAD | tar -x -C "$1/archive"
            test "$(archive/Packaging/version.sh 0.1.0)" = "$(Packaging/version.sh 0.1.0)"
            older=0.1.0
            for newer in "$first" "$changed" "$second" 0.1.1; do
                dpkg --compare-versions "$older" lt "$newer" \
                    || echo "$newer is no upgrade of $older"
                older=$newer
            done
            echo "$plain $first"
            """#
        let output = try run("bash", ["-c", script, "bash", folder, try sources()], in: folder)
        let words = output.split(whereSeparator: \.isWhitespace)
        #expect(words.count == 2 && words[0] == "0.1.0", "\(output)")
        #expect(words.last?.hasPrefix("0.1.0+git20261219.213000.") == true, "\(output)")
    }

    /// Checks that a unit runs a real command, which accepts every variable in the unit's settings.
    private func check(_ service: String, in root: String) throws {
        let unit = try text("\(root)/lib/systemd/system/bored-\(service).service")
            .split(separator: "\n")
        #expect(unit.contains("ExecStart=/usr/bin/bored \(service)"))
        let command = try Help.command(service, among: Program.specifications)
        let known = Set(command.options.map(\.environmentName) + ["BORED_CLOSED"])
        let own = unit.filter { $0.hasPrefix("Environment=") }
            .flatMap { $0.dropFirst("Environment=".count).split(separator: " ") }
        #expect(own.contains("BORED_CLOSED=1"))
        let settings = try text("\(root)/usr/share/bored/\(service).env").split(separator: "\n")
            .filter { $0.hasPrefix("#BORED_") }.map { $0.dropFirst() }
        #expect(settings.count > 3)
        var values: [String: String] = [:]
        for line in own + settings {
            let parts = line.split(separator: "=", maxSplits: 1).map(String.init)
            try #require(parts.count == 2)
            #expect(known.contains(parts[0]), "\(service) has no option for \(parts[0])")
            values[parts[0]] = parts[1]
        }
        _ = try Settings(
            command, arguments: [], environment: { values[$0] }, readFile: { _ in nil })
    }
}
