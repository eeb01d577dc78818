import Checkpoints
import Downloads
import Platform
import Primitives
import Store

/// The checks that `bored model get` makes before it fetches any weights.
enum DownloadCheck {
    /// The size up to which a model is downloaded right away, because inspecting it first would
    /// save nothing.
    private static let smallByteCount = 1 << 20

    /// Reads a remote model's headers, and throws if this program cannot run it. Returns nil if the
    /// headers can't be read alone or there is little to download, which leaves it to the import.
    static func inspect(_ name: String, with download: ModelDownload, _ settings: Settings) throws
        -> PlannedModel?
    {
        guard let remote = try download.find(name).first, remote.missingByteCount > smallByteCount
        else { return nil }
        let vision = try VisionOptions(settings)
        var attemptsLeft = 3
        while true {
            do {
                let (model, reason) = try vision.plan(remote, with: download, settings)
                // The import finds a directory's vision encoder again, and reports it then.
                if model.remote != remote {
                    VisionOptions.tell(reason)
                    download.projectorChoice = .none
                }
                return model
            } catch let error as DownloadError {
                if error.recovery == .downloadWholeFiles { return nil }
                // Going on without the headers would give up streaming and its saved progress.
                attemptsLeft -= 1
                guard error.isOutOfReach, attemptsLeft > 0 else { throw error }
            } catch {
                throw CommandError("\(name) can't be used here. \(error)")
            }
        }
    }

    /// Warns if a model does not fit the local node's mesh, or this computer if no node runs. A
    /// mesh that does not respond is no reason to hold up a download, so it is ignored.
    static func warnUnlessFitting(_ model: PlannedModel, _ folder: TargetDirectory) throws {
        do {
            let report = try folder.change { directory in
                var arguments = ["--data", directory.path, "--no-local-discovery", "--wait", "2"]
                arguments += directory.runningNode().map { ["--swarm", $0.swarm] } ?? []
                let settings = try Settings(
                    PlanCommand.specification, arguments: arguments + ["SOURCE"],
                    environment: environmentValue, readFile: { try? FileBytes.read($0) })
                return try PlanReport(model, on: try MeshCapacity(settings), settings, probe: nil)
            }
            guard !report.plan.fits else { return }
            Console.note(
                "Warning: \(report.verdict) Downloading it anyway; press Ctrl-C to stop. For "
                    + "details, run: bored model plan \(model.source)")
        } catch {
            if (error as? CommandError)?.exitCode == 130 { throw error }
        }
    }
}
