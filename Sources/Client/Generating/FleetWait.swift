import Circle
import MeshNode
public import MeshSession
public import Primitives
import Store

/// Decides what a request that has no chain is told, and when it fails, from successive reports on
/// the user's computers.
public struct FleetWait: Sendable {
    /// How long an obstacle must last before a request fails. A computer that has just started
    /// looks offline for a moment.
    public static let patience = Interval.seconds(5)

    public enum Step: Hashable, Sendable {
        case wait
        case say(String)
        case fail
    }

    /// Why the request's model can't run. Nil if waiting may help.
    public private(set) var obstacle: FleetModel.Obstacle?
    /// What probably keeps it from running, if it times out without an obstacle.
    public private(set) var suspect: FleetModel.Obstacle?
    private var name: String?
    private var blockedSince: Instant?
    private var shown: String?
    private var forecast = CopyForecast()
    private var storedByteCount: UInt64?
    /// Whether work has been done that failing would waste.
    private var hasBegun = false
    private let isPatient: Bool

    /// - Parameter isPatient: Whether the request has a timeout of its own.
    public init(isPatient: Bool) { self.isPatient = isPatient }

    /// - Parameters:
    ///   - hasResponded: Whether the request has had a chain.
    ///   - isLoading: Whether some computer is loading the layers that the request lacks.
    public mutating func look(
        at fleet: FleetReport, for digest: Digest, hasResponded: Bool, isLoading: Bool,
        at now: Instant
    ) -> Step {
        let model = fleet.models.first { $0.about.model == digest }
        let stored = fleet.snapshot.members.reduce(UInt64(0)) { sum, member in
            sum &+ (member.inventory.copy(of: digest)?.storedByteCount ?? 0)
                &+ (member.inventory.copy(of: digest)?.fetchedByteCount ?? 0)
        }
        let isCopying = exchange(&storedByteCount, with: stored).map { $0 < stored } ?? false
        // A response that has begun wakes nobody.
        var found = model?.obstacle ?? (hasResponded ? model?.sleepers?.obstacle : nil)
        if fleet.hasNothing(of: digest) { found = .deleted }
        obstacle = fleet.isConclusive || found == .unknown && fleet.snapshot.isPrivate ? found : nil
        // Memory that is being filled is on offer again once the layers are loaded.
        if case .memory = obstacle, isLoading, obstacle?.offlineComputers == [] { obstacle = nil }
        suspect = fleet.snapshot.members.first {
            $0.problem != nil && $0.inventory.copy(of: digest)?.isWhole != true
                && fleet.isConclusive
        }.map { .disk($0.inventory.name, isFull: $0.inventory.isWritable) }
        hasBegun = hasBegun || hasResponded || isCopying && obstacle == nil
        let progress = forecast.progress(of: digest, in: fleet.snapshot, at: now)
        name = model?.about.name ?? name
        let name = name ?? digest.short
        guard let obstacle else {
            blockedSince = nil
            return progress.map { say("copying \(name): \($0)") } ?? .wait
        }
        let since = blockedSince ?? now
        blockedSince = since
        let mayRestart = hasBegun && !obstacle.isLasting
        // The first node may take long to find.
        if !isPatient || obstacle == .deleted, obstacle != .unknown,
            since + (mayRestart ? NodeSettings.rebootTime : Self.patience) <= now
        {
            return .fail
        }
        let awaited = obstacle.offlineComputers
        return say(
            mayRestart && !awaited.isEmpty
                ? "waiting for \(awaited.prefix(3).joined(separator: " and ")) to come back"
                : "waiting, because \(name) can't run: \(obstacle.reason)")
    }

    private mutating func say(_ line: String) -> Step {
        exchange(&shown, with: line) == line ? .wait : .say(line)
    }
}

extension FleetReport {
    /// Whether no computer has a piece of a model, and no policy is about to bring one.
    fileprivate func hasNothing(of model: Digest) -> Bool {
        snapshot.omittedCount == 0 && !snapshot.offered.contains(model)
            && !(models.map(\.about) + earlier).contains { $0.model == model }
    }

    /// Whether only the listed computers can serve a request, and all have said what they store.
    fileprivate var isConclusive: Bool {
        (snapshot.isPrivate || localNode?.isClosed == true) && !snapshot.members.isEmpty
            && snapshot.members.allSatisfy { $0.inventory.takenAt > 0 }
    }
}
