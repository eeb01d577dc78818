import Downloads
import Platform

/// The models that a name stands for when planning, such as a repository's quantizations.
public struct PlanCandidates {
    /// A model that this program cannot run, and the reason.
    public struct Refusal {
        public let source: String
        public let reason: String
    }

    public private(set) var models: [PlannedModel] = []
    public private(set) var refusals: [Refusal] = []
    /// The download speed that was measured while reading headers, in bytes per second.
    public private(set) var downloadRate: Double?

    /// The one model on this computer that `open` reads, or the reason that it can't be used.
    public init(local source: String, open: () throws -> PlannedModel) throws {
        do {
            models = [try open()]
        } catch let error as DataError {
            refusals = [Refusal(source: source, reason: "\(error)")]
        }
    }

    /// Reads the headers of every quantization of a model that has yet to be downloaded.
    public init(
        remote source: String, options: ImportOptions, environment: (String) -> String?,
        notify: @escaping (ImportNotice) -> Void
    ) throws {
        // Inspecting a model writes no files, so the download needs no directory.
        let hub = try ModelDownload(into: "", environment: environment, now: SystemClock.now) {
            if case .note(let sentence) = $0 { notify(.server(sentence)) }
            return true
        }
        hub.projectorChoice = options.projectorChoice
        var firstReason: String?
        let remotes = try hub.find(source, allQuantizations: true)
        if remotes.count > 1 { notify(.readingHeaders(modelCount: remotes.count)) }
        for remote in remotes {
            do {
                let (model, reason) = try options.plan(remote, with: hub)
                models.append(model)
                firstReason = firstReason ?? reason
            } catch let error where !(error is DownloadError) {
                refusals.append(Refusal(source: remote.source, reason: "\(error)"))
            }
        }
        if let firstReason { notify(.visionUnusable(reason: firstReason)) }
        downloadRate = hub.headerBytesPerSecond
    }
}
