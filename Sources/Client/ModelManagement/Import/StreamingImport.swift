import Checkpoints
import Downloads
import Glibc
import Platform
import Primitives
import Store
import Wire

/// Imports a model while it downloads. It alternates between the two, so that under `sudo` the
/// download runs as the invoking user and the pieces are written as the data directory's owner.
struct StreamingImport {
    let download: ModelDownload
    let desk: TargetDirectory.Desk
    let folder: TargetDirectory
    let settings: Settings

    /// Downloads and imports the model that the download has inspected. Returns nil if it can't be
    /// streamed and must be downloaded as whole files.
    func run() throws -> (checkpoint: Checkpoint, manifest: ModelManifest)? {
        do {
            return try attempt()
        } catch is StaleProgress {
            return try attempt()
        }
    }

    /// The failure of a resumed download whose earlier data may be at fault. That data is deleted,
    /// so the next attempt starts from the beginning.
    private struct StaleProgress: Error {}

    private func attempt() throws -> (checkpoint: Checkpoint, manifest: ModelManifest)? {
        guard let stream = try desk.user.act({ try download.stream() }) else { return nil }
        var job: PieceImport?
        var isUsable = false
        do {
            try desk.user.act { try stream.fetchHeaders() }
            let (opened, source) = try desk.user.act {
                let vision = try VisionOptions(settings).source(downloaded: stream.projectorPath)
                let opened = try ModelFiles.open(stream.path, vision: vision)
                return (opened, ModelFiles.Source(stream.path))
            }
            isUsable = true
            let checkpoint = try folder.change { ModelStore(in: $0).prepared(opened, settings) }
            let begun = try folder.change { directory in
                try PieceImport(
                    checkpoint, name: settings.string("name"), into: ModelStore(in: directory),
                    resumeKey: stream.folder)
            }
            job = begun
            let spreader = try convert(stream, of: checkpoint, with: begun)
            let signed = try folder.change { try begun.finish(keys: try $0.keys(), source: source) }
            try desk.user.act { stream.remove() }
            try folder.change { _ in try spreader?.finish(signed) }
            return (checkpoint, signed.manifest)
        } catch {
            let recovery = (error as? DownloadError)?.recovery
            let isCorrupt =
                recovery.map { $0 == .discard } ?? (!isUsable || job?.hasInvalidWeights == true)
            // A refusal before any piece is converted, such as for lack of room, leaves nothing.
            let isEmpty = stream.receipts.isEmpty && (recovery == nil || recovery == .needsRoom)
            guard isCorrupt || isEmpty || recovery == .downloadWholeFiles else { throw error }
            try desk.user.act { stream.remove() }
            try folder.change { ModelStore(in: $0).discardImport(resumeKey: stream.folder) }
            if recovery == .downloadWholeFiles { return nil }
            throw isCorrupt && stream.isResumed ? StaleProgress() : error
        }
    }

    /// Checks the disk space, then downloads, converts and offers each piece that is still missing.
    /// Returns the connection to the computers that took pieces, if the model is being spread.
    private func convert(_ stream: ModelStream, of checkpoint: Checkpoint, with job: PieceImport)
        throws -> PieceSpreader?
    {
        var receipts = stream.receipts
        // A local mmproj file may not be the one that an earlier run converted.
        if let index = job.visionIndex, checkpoint.projector != nil, stream.projectorPath == nil {
            receipts[index] = nil
        }
        let resumed = try folder.change { _ in try job.resume(receipts) }
        try desk.user.act { try stream.schedule(job.remainingTensors, of: checkpoint) }
        let device = try desk.user.act { Self.device(of: stream.folder) }
        let spreader = try folder.change { directory in
            let isOneDisk = Self.device(of: directory.path) == device
            let plan = job.plan(downloadByteCount: isOneDisk ? stream.growthByteCount : 0)
            let spreader = try PieceSpreader.start(for: plan, in: directory, settings)
            try job.requireRoom(for: plan, isHandingOff: spreader != nil)
            return spreader
        }
        try desk.user.act { try stream.requireRoom() }
        func offer(_ index: Int) throws {
            guard let spreader else { return }
            try folder.change { _ in try job.offer(index, to: spreader.place) }
        }
        for index in resumed { try offer(index) }
        while let index = try desk.user.act({ try stream.nextPiece() }) {
            let entry = try folder.change { _ in try job.convert(index) }
            try desk.user.act { try stream.release(root: entry.root.description) }
            try offer(index)
        }
        return spreader
    }

    /// The ID of the file system that holds a path; nil if the path can't be reached.
    private static func device(of path: String) -> dev_t? {
        var status = stat()
        // `status` outlives the call.
        return unsafe stat(path, &status) == 0 ? status.st_dev : nil
    }
}
