import FleetAdministration
import JSON
import Ledger
import Platform
import Primitives
import Runtime
import Sensors
import Store
import TaskRunning

/// What the API server reports about this computer. Each report may block briefly, on the local
/// node or on files.
struct LocalReports: Sendable {
    private let data: DataDirectory
    private let electricity: Electricity

    init(_ settings: GatewaySettings) {
        data = settings.data
        electricity = Electricity(watts: settings.watts, price: settings.price)
    }

    /// The local node's energy counters, or nil if it does not respond.
    func energy() -> EnergyCounters? {
        data.askCounters().map { EnergyCounters(in: $0, watts: electricity.watts) }
    }

    /// What this computer has done for a curated swarm, or nil if it serves none.
    func curated() -> JSONLine? {
        ControlClient(path: data.path).askCuratedCounters()?.listing.counts
            .reduce(into: JSONLine()) { $0.add($1.name, raw: String($1.value)) }
    }

    /// The local node's recent earnings, as JSON.
    func earnings() throws -> String {
        let today = CalendarDay(unixSeconds: WallTime.now().seconds)
        return try EarningsReport.recent(in: data.path, electricity: electricity, today: today).json
            .text
    }

    /// The progress of the jobs that this computer has submitted, as JSON.
    func jobs() -> String { JobList(in: data).report }

    /// Asks one of those jobs to stop, unless it has ended. Returns the same as `jobs`.
    func cancelJob(_ id: Int) throws -> String {
        if let job = JobList(in: data)[id], job.isRunning { try job.cancel() }
        return jobs()
    }
}
