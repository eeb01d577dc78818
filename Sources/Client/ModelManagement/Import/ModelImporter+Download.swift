import Checkpoints
import Circle
import Downloads
import Platform
import Primitives
import Store
import Wire

extension ModelImporter {
    /// Downloads a model and imports it, or updates or repairs the stored one. If that fails, a
    /// later call resumes it.
    public func downloadModel(_ source: String) throws -> ImportedModel {
        var importer = self
        var model = try running { try importer.pull(source) }
        model.previous = importer.provenance.previous?.record ?? model.previous
        return model
    }

    private mutating func pull(_ source: String) throws -> ImportedModel {
        let namesake = try destination.change { directory in
            let store = ModelStore(in: directory)
            // Downloading a damaged model again repairs it.
            let damaged = store.models(meantBy: source).filter { !$0.hasAllPieces }.map(\.manifest)
            return options.name.flatMap { name in
                store.models(matching: name).map(\.manifest).first {
                    $0.name == name && !damaged.contains($0)
                }
            }
        }
        let staging = try destination.staging()
        let start = SystemClock.now()
        let adapter = try AdapterImport(self)
        switch try download(source, to: staging, beside: namesake, adapter: adapter) {
        case .imported(let checkpoint, let manifest):
            return ImportedModel(manifest: manifest, origin: .files(checkpoint), start: start)
        case .unchanged(let model): return model
        case .files(let files):
            return try importDownloaded(files, adapter: adapter, from: staging)
        }
    }

    /// The result of downloading a model: a finished streaming import, or whole files to import.
    private enum Outcome {
        case imported(Checkpoint, ModelManifest)
        case files(DownloadedModel)
        case unchanged(ImportedModel)
    }

    /// Imports a model that was downloaded as whole files, and deletes them.
    private mutating func importDownloaded(
        _ files: DownloadedModel, adapter: AdapterImport?, from staging: DownloadStaging
    ) throws -> ImportedModel {
        do {
            let model =
                if let adapter {
                    try adapter.merge(intoFilesAt: files.path, projectorPath: files.projectorPath)
                } else {
                    try importFiles(at: files.path, projectorPath: files.projectorPath)
                }
            files.remove()
            return model
        } catch {
            guard Self.refusal(of: files.path) != nil else {
                throw ModelManagementError.importFailed(cause: error, directory: staging.directory)
            }
            files.remove()
            throw error
        }
    }

    /// Downloads a model, and imports it along the way if it can be streamed and needs no merge.
    ///
    /// - Parameter namesake: the stored model that already has the name in the options.
    private mutating func download(
        _ name: String, to staging: DownloadStaging, beside namesake: ModelManifest?,
        adapter: AdapterImport?
    ) throws -> Outcome {
        defer { report(.downloadEnded(.model)) }
        do {
            let download = try staging.user.act { try startDownload(in: staging) }
            let remote = try staging.user.act { try download.find(name)[0] }
            if adapter == nil {
                (provenance.source, isOutOfDate) = (source(of: remote), remote.isFromCache)
                provenance.fileHashes = Dictionary(remote.identities ?? []) { first, _ in first }
                try follow(remote, download)
            }
            // The other computers are asked about a new model's name, which is in its headers.
            let isNew = provenance.previous == nil
            var model: PlannedModel?
            if isNew {
                if let namesake { try requireVariant(of: namesake, remote) }
                model = try staging.user.act { [self] in try inspect(remote, with: download) }
                if let name = options.name ?? model?.outline.name { try claim(name) }
            }
            let stored = try unchangedModel()
            if let stored, let done = try completed(stored) { return .unchanged(done) }
            if !isNew {
                model = try staging.user.act { [self] in try inspect(remote, with: download) }
            }
            if let model {
                try adapter?.requireFit(model.outline, of: name)
                if provenance.previous == nil { try warnUnlessFitting(model) }
                if model.isTooLargeToCopy {
                    notify(.tooLargeToCopy(byteCount: model.pieceByteCounts[0]))
                }
            }
            let streaming = StreamingImport(download: download, staging: staging, importer: self)
            if let stored, !options.spreads, try streaming.complete(stored) {
                return .unchanged(ImportedModel(stored: stored, wasWhole: false))
            }
            if adapter == nil, let (checkpoint, manifest) = try streaming.run() {
                return .imported(checkpoint, manifest)
            }
            return .files(try staging.user.act { try download.run(name) })
        } catch let error as DownloadError {
            throw ModelManagementError.downloadFailed(error, source: name, isCanceled: isCanceled())
        }
    }

    func startDownload(in staging: DownloadStaging) throws -> ModelDownload {
        let download = try ModelDownload(
            into: staging.directory, environment: staging.environment, now: SystemClock.now,
            refusal: Self.refusal
        ) { [report, isCanceled] event in
            report(.download(event, of: .model))
            return !isCanceled()
        }
        download.projectorChoice = options.projectorChoice
        return download
    }

    // MARK: Checks before any weights are fetched

    /// Refuses a download under the name of a stored model from elsewhere, unless it may add,
    /// replace or drop that model's vision encoder.
    private func requireVariant(
        of stored: ModelManifest, _ remote: RemoteModel
    ) throws {
        let isVariant =
            switch options.visionSource {
            case .none: stored.visionIndex != nil
            case .projector: true
            case .automatic:
                stored.visionIndex == nil
                    && remote.mayHaveEncoder
            }
        guard isVariant else {
            throw ModelManagementError.nameTaken(stored.name)
        }
    }

    /// The reason that this program cannot run the model at `path`, or nil if it can.
    private static func refusal(of path: String) -> String? {
        do {
            _ = try ModelOutline(try ModelFiles.open(path))
            return nil
        } catch { return "\(error)" }
    }

    /// Reads a remote model's headers, and throws if this program cannot run it. Returns nil if the
    /// headers can't be read alone or there is little to download, which leaves it to the import.
    private func inspect(_ remote: RemoteModel, with download: ModelDownload) throws
        -> PlannedModel?
    {
        guard remote.missingByteCount > Limits.uninspectedModelByteCount
        else { return nil }
        var attemptsLeft = Limits.inspectionAttemptCount
        while true {
            do {
                let (model, reason) = try options.plan(remote, with: download)
                // The import finds a directory's vision encoder again, and reports it then.
                if model.remote != remote {
                    if let reason { notify(.visionUnusable(reason: reason)) }
                    download.projectorChoice = .none
                }
                return model
            } catch let error as DownloadError {
                if error.recovery == .downloadWholeFiles { return nil }
                // Going on without the headers would give up streaming and its saved progress.
                attemptsLeft -= 1
                guard error.isOutOfReach, attemptsLeft > 0 else { throw error }
            } catch {
                throw ModelManagementError.unsupported(source: remote.source, cause: error)
            }
        }
    }

    /// Warns if a model does not fit the local node's mesh, or this computer if no node runs. A
    /// mesh that does not respond is no reason to hold up a download, so it is ignored.
    private func warnUnlessFitting(_ model: PlannedModel) throws {
        do {
            let mesh = try destination.change(destination.meshCapacity)
            let plan = try ModelPlan(model, on: mesh, measure: nil)
            if !plan.placement.fits { notify(.doesNotFit(plan)) }
        } catch {
            if case ModelManagementError.interrupted = error { throw error }
        }
    }
}
