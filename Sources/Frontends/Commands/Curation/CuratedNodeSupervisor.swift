import Discovery
import Glibc
import Membership
import MeshNode
import Platform
import Presence
import Primitives
import Runtime
import Store
import Wire

/// Keeps a `CuratedNode` running while this computer is in a curated swarm, and pauses it whenever
/// the owner or the fleet needs the computer.
final class CuratedNodeSupervisor {
    private static let lookInterval = Interval.milliseconds(500)
    /// How long the swarm waits after the first node's last work. A chat's next turn is likely.
    private static let yieldTime = Interval.seconds(30)
    private static let restartWaits = Interval.seconds(2)...Interval.minutes(5)
    private static let stopTime = Interval.seconds(10)

    static let failure = Finding(
        .curatedSwarm, .fault, "Its node has failed, and will restart.", "See the node's log.")

    /// What `bored status` says about the swarm.
    private(set) var report: Finding?
    private let files: CuratedSwarmFiles
    private let arguments: [String]
    private let log: NodeLog
    private let exposure: () -> Exposure
    private var child: (process: ChildProcess, code: Invitation, directory: DataDirectory)?
    private var killAt = Instant.never
    private var isPaused: Bool?
    private var yieldsUntil = Instant.origin
    private var nextLook = Instant.origin
    private var nextStart = Instant.origin
    private var restartWait = restartWaits.lowerBound

    init(_ settings: Settings, of node: RunningNode, in directory: DataDirectory, log: NodeLog)
        throws
    {
        exposure = { Exposure(of: node, in: directory.path) }
        (files, self.log) = (CuratedSwarmFiles(in: directory.path), log)
        arguments = try CuratedNodeOptions.arguments(settings)
        guard let code = settings.mesh.lentTo else { return }
        try files.keep(code)
        let privacy = CuratedMembership.privacy(
            in: settings.swarm, isChosen: settings.hasChosenMesh)
        log.write("curated", (CuratedMembership.disclosure + [privacy]).joined(separator: " "))
    }

    func advance(beside loop: inout NodeLoop) {
        let now = SystemClock.now()
        if loop.node.isServing { yieldsUntil = now + Self.yieldTime }
        // The second node judges CPU load for itself, because only it can leave out its own.
        let presence = loop.node.presenceForStrangers
        let isSuspended = ![.idle, .foreignLoad].contains(presence)
        let mustPause = now < yieldsUntil || isSuspended
        if nextLook <= now {
            nextLook = now + Self.lookInterval
            look(at: now)
            if mustPause {
                let cause = isSuspended ? presence.clause : "this computer is working for you"
                report?.sentence.replace(CuratedNode.pausedText, with: "Not serving: " + cause)
            }
            let isSecluded = exposure() == .local
            loop.with { $0.setSecluded(isSecluded, at: $1, into: &$2) }
        }
        guard let child, isPaused != mustPause else { return }
        do {
            if mustPause {
                try child.directory.pause(until: nil)
            } else {
                try child.directory.resume()
            }
            isPaused = mustPause
        } catch { stop() }
    }

    /// Ends the second node, and waits for it.
    func finish() {
        stop()
        while let process = child?.process, process.exitCode() == nil {
            if killAt <= SystemClock.now() { process.kill() }
            usleep(20_000)
        }
        child = nil
    }

    private func stop() {
        guard let child, killAt == .never else { return }
        child.process.terminate()
        killAt = SystemClock.now() + Self.stopTime
    }

    private func look(at now: Instant) {
        let code = files.invitation
        if let running = child {
            if running.code != code { stop() }
            if killAt <= now { running.process.kill() }
            guard let exitCode = running.process.exitCode() else {
                report = code == nil ? nil : files.node?.warnings.first ?? report
                return
            }
            if running.code == code { fail("its process ended with code \(exitCode)", at: now) }
            (child, killAt, isPaused) = (nil, .never, nil)
        }
        guard let code else {
            (report, nextStart) = (nil, .origin)
            if !files.hasJoined, Files.isDirectory(files.nodePath) { files.removeNode() }
            return
        }
        guard nextStart <= now else { return }
        do {
            let directory = try files.nodeDirectory(for: code)
            let process = try ChildProcess(
                path: ChildProcess.namedOwnPath,
                arguments: ["node", "--data", directory.path] + arguments,
                environment: CuratedNodeOptions.environment.map { "\($0)=\($1)" })
            child = (process, code, directory)
        } catch { fail("\(error)", at: now) }
    }

    private func fail(_ reason: String, at now: Instant) {
        let waits = Self.restartWaits
        let isFirst = nextStart + waits.upperBound < now
        restartWait = isFirst ? waits.lowerBound : min(restartWait * 2, waits.upperBound)
        nextStart = now + restartWait
        log.write("curated", "the swarm's node will be started again: \(reason)")
        report = Self.failure
    }
}
