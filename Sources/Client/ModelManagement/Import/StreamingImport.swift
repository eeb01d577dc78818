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
    let staging: DownloadStaging
    let importer: ModelImporter

    private var destination: any ImportDestination { importer.destination }

    /// Downloads and imports the model that the download has inspected. Returns nil if it can't be
    /// streamed and must be downloaded as whole files.
    func run() throws -> (checkpoint: Checkpoint, manifest: ModelManifest)? {
        do {
            return try attempt()
        } catch is StaleProgress {
            return try attempt()
        }
    }

    /// Downloads only the pieces that a stored model lacks, which its manifest vouches for. Returns
    /// false if it has to be imported again.
    func complete(_ model: StoredModel) throws -> Bool {
        let (manifest, missing) = (
            model.manifest, model.isComplete.indices.filter { !model.isComplete[$0] }
        )
        let byteCount = missing.reduce(0) { $0 + manifest.pieces[$1].byteCount }
        guard try byteCount <= destination.change({ ModelStore(in: $0).spareByteCount }),
            let stream = try staging.user.act({ try download.stream() })
        else { return false }
        let checkpoint = try staging.user.act {
            try stream.fetchHeaders()
            return try importer.open(stream.path, projectorPath: stream.projectorPath)
        }
        let prepared = try importer.prepared(checkpoint, name: manifest.name)
        let job = try destination.change {
            try PieceImport(
                prepared, name: manifest.name, into: ModelStore(in: $0), isNameUnique: false,
                resumeKey: stream.folder)
        }
        let isComplete = try missing.allSatisfy { index in
            let piece = manifest.pieces[index]
            guard let tensors = job.tensors(ofPiece: index, byteCount: piece.byteCount) else {
                return false
            }
            try staging.user.act { try stream.fetchUnverified(tensors, of: prepared) { _ in } }
            return try destination.change { _ in try job.store(index, ifEqualTo: piece) }
        }
        try destination.change { _ in job.discard() }
        try staging.user.act { stream.remove() }
        return isComplete
    }

    /// The failure of a resumed download whose earlier data may be at fault. That data is deleted,
    /// so the next attempt starts from the beginning.
    private struct StaleProgress: Error {}

    private func attempt() throws -> (checkpoint: Checkpoint, manifest: ModelManifest)? {
        guard let stream = try staging.user.act({ try download.stream() }) else { return nil }
        var job: PieceImport?
        var isUsable = false
        do {
            try staging.user.act { try stream.fetchHeaders() }
            let (opened, source) = try staging.user.act {
                let opened = try importer.open(stream.path, projectorPath: stream.projectorPath)
                return (opened, ModelFiles.Source(stream.path))
            }
            isUsable = true
            let checkpoint = try importer.prepared(opened, name: importer.options.name)
            let begun = try destination.change { directory in
                try PieceImport(
                    checkpoint, name: importer.options.name, into: ModelStore(in: directory),
                    resumeKey: stream.folder, provenance: importer.provenance)
            }
            job = begun
            let spreader = try convert(stream, of: checkpoint, with: begun)
            let signed = try destination.change {
                try begun.finish(keys: try $0.keys(), source: source)
            }
            try staging.user.act { stream.remove() }
            if let spreader {
                let holders = try destination.change { _ in try spreader.finish(signed) }
                importer.notify(.spread(holders: holders))
            }
            return (checkpoint, signed.manifest)
        } catch {
            let recovery = (error as? DownloadError)?.recovery
            let isCorrupt =
                recovery.map { $0 == .discard } ?? (!isUsable || job?.hasInvalidWeights == true)
            // A refusal before any piece is converted, such as for lack of room, leaves nothing.
            let isEmpty = stream.receipts.isEmpty && (recovery == nil || recovery == .needsRoom)
            guard isCorrupt || isEmpty || recovery == .downloadWholeFiles else { throw error }
            try staging.user.act { stream.remove() }
            try destination.change { ModelStore(in: $0).discardImport(resumeKey: stream.folder) }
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
        let previous = importer.provenance.previous
        let elsewhere =
            try previous.map {
                try importer.staysSpread($0) ? importer.others.pieces(of: $0.manifest) : []
            }
        let keepsPlaces = try destination.change { _ in
            try job.reuseKnownPieces(elsewhere: elsewhere ?? [])
        }
        let usedFiles = Self.files(of: checkpoint, behind: job.remainingTensors)
        let resumed = try destination.change { _ in try job.resume(receipts) }
        try staging.user.act {
            try stream.schedule(job.remainingTensors, of: checkpoint, usedFiles: usedFiles)
        }
        let device = try staging.user.act { Self.device(of: stream.folder) }
        let spreader = try destination.change { directory in
            let isOneDisk = Self.device(of: directory.path) == device
            let plan = job.plan(downloadByteCount: isOneDisk ? stream.growthByteCount : 0)
            let spreader = keepsPlaces ? nil : try importer.startSpreading(plan, from: directory)
            try job.requireRoom(for: plan, isHandingOff: spreader != nil)
            return spreader
        }
        try staging.user.act { try stream.requireRoom() }
        func offer(_ index: Int) throws {
            guard let spreader else { return }
            try destination.change { _ in try job.offer(index, to: spreader.place) }
        }
        for index in resumed { try offer(index) }
        while let index = try staging.user.act({ try stream.nextPiece() }) {
            let entry = try destination.change { _ in try job.convert(index) }
            try staging.user.act { try stream.release(root: entry.root.description) }
            try offer(index)
        }
        return spreader
    }

    /// The names of the files that an import reads, given the tensors of each piece that the store
    /// lacks. A stored piece vouches for the shape, and the first one for the tokenizer too.
    private static func files(of checkpoint: Checkpoint, behind pieces: [[TensorEntry]?])
        -> Set<String>
    {
        let tensors =
            pieces.compactMap(\.self).joined()
            + (pieces.contains(nil) ? [] : checkpoint.shapingTensors)
        let indices = Set(tensors.flatMap(\.places).map(\.fileIndex))
        let hasTokenizer = checkpoint.format == .gguf && pieces[0] != nil
        return Set(indices.union(hasTokenizer ? [0] : []).map { checkpoint.files[$0].name })
    }

    /// The ID of the file system that holds a path; nil if the path can't be reached.
    private static func device(of path: String) -> dev_t? {
        var status = stat()
        // `status` outlives the call.
        return unsafe stat(path, &status) == 0 ? status.st_dev : nil
    }
}
