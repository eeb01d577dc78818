import Glibc
import JSON
import Membership
import Platform
import Primitives
import Store

/// `bored model move`: moves this computer's store to another disk.
enum MoveCommand: Command {
    static let specification = CommandSpecification(
        "model move", "move this computer's models to another disk", operands: "DIR",
        operandCount: 1...1,
        options: [.data, .config, .json],
        notes: [
            "The models go to DIR/bored-models, and the old files are deleted once all are copied. "
                + "With the services, this needs sudo. To resume after an interruption, run it "
                + "again."
        ])

    private static let units = ["bored-serve.service", "bored-node.service"]

    static func run(_ settings: Settings) throws -> Int32 {
        let isService =
            settings.isBesideService
            || settings.mesh.data == Installation.path
        let target = try TargetDirectory(settings, isForChanges: true, isOfService: isService)
        let store = ModelStore(path: target.path + "/models")
        let move = try StoreMove(store, into: settings.operands[0])
        if try !(isService && Systemd.isRunning) && target.change({ $0.runningNode() }) != nil {
            throw CommandError("A node is using the store. Stop it, and run the command again.")
        }
        if let old = Files.linkTarget(store.path), !Files.isDirectory(store.path) {
            Console.note("Warning: \(old) is missing, so its models stay behind.")
        }
        if isService { try prepare(move.target, for: target) }
        // The swarm's layers go first, so that they leave the old directory empty.
        let moves = try target.change { [move.companion(in: $0.path), move].compactMap(\.self) }
        for (index, each) in moves.enumerated() {
            var progress = CopyProgress(
                of: index == moves.count - 1 ? "the models" : "the curated swarm's layers")
            defer { progress.finish() }
            try target.change { _ in
                try Files.makeDirectory(each.target)
                try each.copy { progress.show($0, of: $1) }
            }
        }
        let running =
            isService
            ? units.filter { Systemd.control(["is-active", $0]) || Systemd.hasFailed($0) } : []
        for unit in running { _ = Systemd.control(["stop", unit]) }
        let result = Result {
            try target.change { _ in for each in moves { try each.finish() } }
            if isService { try admitServices(to: move.target) }
        }
        let failed = running.reversed().filter { !Systemd.restart($0) }
        try result.get()
        guard failed.isEmpty,
            running.isEmpty || (try? InstalledServices(settings))?.awaitNode() != nil
        else {
            throw CommandError(
                "The models have moved, but the services did not start. See bored status.")
        }
        var line = JSONLine()
        line.add("store", move.target)
        Console.line(settings.wantsJSON ? line.text : "The models are now in \(move.target).")
        return 0
    }

    /// Creates the new directory for the services' user. Throws if they could not use it.
    private static func prepare(_ path: String, for target: TargetDirectory) throws {
        guard !["/tmp/", "/var/tmp/", "/run/", "/dev/"].contains(where: path.hasPrefix) else {
            throw CommandError(
                "\(Files.parent(of: path)) is for temporary files. Choose another directory.")
        }
        guard path.isPlain, !path.contains(where: "\"\\:%".contains), Files.linkTarget(path) == nil
        else {
            throw CommandError(
                #"The services can't use a symbolic link, or a path with ", \, : or %."#)
        }
        try Files.makeDirectory(path)
        // The C strings outlive the calls.
        if let owner = Files.owner(of: target.path) {
            _ = unsafe lchown(path, owner.user, owner.group)
        }
        let isUsable = try target.change { _ in
            _ = unsafe chmod(path, 0o775)
            return unsafe faccessat(AT_FDCWD, path, W_OK | X_OK, AT_EACCESS) == 0
        }
        guard !isUsable else { return }
        Files.removeEmptyDirectories(path, upTo: path)
        throw CommandError(
            "The user bored can't write to \(path). Choose a directory that every user can enter, "
                + "such as one under /mnt, on a file system with Unix permissions.")
    }

    /// Opens the services' sandbox for the new directory, and has them start after its disk.
    private static func admitServices(to path: String) throws {
        let text = """
            # Written by `bored model move`.
            [Unit]
            RequiresMountsFor="\(path)"

            [Service]
            ProtectHome=tmpfs
            BindPaths=-"\(path)"
            ReadWritePaths=-"\(path)"

            """
        for unit in units {
            try Files.makeDirectory("/etc/systemd/system/\(unit).d")
            try Files.write(Array(text.utf8), to: "/etc/systemd/system/\(unit).d/store.conf")
        }
        _ = Systemd.control(["daemon-reload"])
    }
}
