import Checkpoints
import Glibc
import Platform
import Primitives

/// Opens a model that has not been downloaded, by fetching only the headers of its weight files
/// with HTTP range requests, along with its configuration and tokenizer.
struct HeaderReader {
    let hub: Hub
    let model: RemoteModel
    /// Receives messages for the user about rate limit delays.
    let note: (String) -> Void
    /// The size of the first request for a GGUF model's header, which grows to cover the header.
    /// Other quantizations of that model can then be read with a single request.
    var firstRequestByteCount: Int
    /// How many more bytes may be fetched for the remote model that is being opened.
    var budget = Limits.remoteHeaderByteCount
    /// The byte range of the header in each of a remote model's files, by file name.
    var headers: [String: Range<Int>] = [:]
    /// The configuration and tokenizer files by URL, so that they are downloaded only once.
    var wholeFiles: [String: [UInt8]] = [:]

    /// Opens a remote model as a checkpoint whose weights read as zeros.
    mutating func open() throws -> Checkpoint {
        guard model.isFolder else { return try addMTPLayer(to: try openGGUF(model.files)) }
        var regions: [NamedRegion] = []
        for file in model.files {
            let start =
                file.name.hasSuffix(".safetensors")
                ? try safetensorsHeader(of: file) : try read(0..<file.byteCount, of: file)
            regions.append(try sparse(file, start).region())
        }
        let name = model.repository?.split(separator: "/").last ?? ""
        return try SafetensorsDirectory.open(regions, name: String(name))
    }

    /// Fetches the header of a remote mmproj file, and returns the file with zeros for its weights.
    /// An invalid header is left for the parser to report.
    mutating func projector(_ file: RemoteModel.File) throws(DownloadError) -> NamedRegion {
        let start = try ggufHeader(of: file, firstByteCount: Limits.headerRequestByteCount)
        return try sparse(file, start).region()
    }

    private mutating func sparse(_ file: RemoteModel.File, _ start: [UInt8]) -> SparseFile {
        headers[file.name] = start.indices
        return SparseFile(name: file.name, byteCount: file.byteCount, parts: [(0, start)])
    }

    // MARK: formats

    /// Fetches a safetensors file's length field and JSON header. An invalid length is left for the
    /// parser to report.
    private mutating func safetensorsHeader(of file: RemoteModel.File) throws(DownloadError)
        -> [UInt8]
    {
        let start = try read(0..<min(file.byteCount, Limits.headerRequestByteCount), of: file)
        guard start.count >= 8 else { return start }
        let length = Region(start).integer(UInt64.self, at: 0)
        guard length <= min(file.byteCount - 8, Limits.safetensorsHeaderByteCount) else {
            return start
        }
        let end = 8 + Int(length)
        // Stray weights would make a tied output head differ from the embedding.
        guard end > start.count else { return Array(start[..<end]) }
        return start + (try read(start.count..<end, of: file))
    }

    private mutating func openGGUF(_ files: [RemoteModel.File]) throws -> Checkpoint {
        if let file = files.first, file.name.hasSuffix(".safetensors") {
            throw DownloadError(
                "\(file.name) needs the other files of its repository. Use the repository's name.")
        }
        var parts: [SparseFile] = []
        var partCount = files.count
        for file in files where parts.count < partCount {
            // Only the first file of a split model has the vocabulary.
            let size = parts.isEmpty ? firstRequestByteCount : Limits.headerRequestByteCount
            let start = try ggufHeader(of: file, firstByteCount: size)
            parts.append(sparse(file, start))
            guard parts.count == 1 else { continue }
            firstRequestByteCount = max(size, start.count)
            // A repository may have a merged copy of a split model under the same name.
            if files.count > 1 { partCount = try GGUF.part(try parts[0].region()).count }
        }
        let checkpoint = try GGUF.open(try parts.map { try $0.region() })
        // A GGUF header ends before the first tensor, however much more was fetched.
        for tensor in checkpoint.tensors where !tensor.byteRange.isEmpty {
            let name = files[tensor.fileIndex].name
            headers[name] = headers[name]?.clamped(to: 0..<tensor.byteRange.lowerBound)
        }
        // The RoPE frequency tables are tensors, but they are part of a model's shape.
        let tables = checkpoint.shapingTensors
        guard !tables.isEmpty else { return checkpoint }
        for table in tables {
            let bytes = try read(table.byteRange, of: files[table.fileIndex])
            parts[table.fileIndex].parts.append((table.byteRange.lowerBound, bytes))
        }
        return try GGUF.open(try parts.map { try $0.region() })
    }

    /// Adds the MTP layer of a file that follows the model's own, if there is one and it fits.
    private mutating func addMTPLayer(to checkpoint: Checkpoint) throws -> Checkpoint {
        guard let file = model.files.dropFirst().last, MTPFile.isOne(file.name) else {
            return checkpoint
        }
        let start = try ggufHeader(of: file, firstByteCount: firstRequestByteCount)
        let region = try sparse(file, start).region()
        if let end = (try? GGUF.open(region))?.tensors.map(\.byteRange.lowerBound).min() {
            headers[file.name] = start.indices.clamped(to: 0..<end)
        }
        return checkpoint.addingMTPLayer(from: region) ?? checkpoint
    }

    /// Fetches the start of a GGUF file, doubling the amount until it covers the header, whose
    /// length the format does not record.
    private mutating func ggufHeader(of file: RemoteModel.File, firstByteCount: Int)
        throws(DownloadError) -> [UInt8]
    {
        var start = try read(0..<min(file.byteCount, firstByteCount), of: file)
        while start.count < file.byteCount, Self.endsInHeader(start) {
            guard start.count < Limits.modelHeaderByteCount else {
                throw DownloadError(
                    "\(file.name) has no valid GGUF header in its first \(sizeText(start.count)).")
            }
            start += try read(start.count..<min(file.byteCount, 2 * start.count), of: file)
        }
        return start
    }

    /// Whether the first bytes of a GGUF file may end before its header does. Once the header is
    /// complete, the parser complains about the missing tensor data instead.
    private static func endsInHeader(_ start: [UInt8]) -> Bool {
        do throws(CheckpointError) {
            _ = try GGUF.open(NamedRegion(name: "", region: Region(start)))
        } catch {
            if case .malformed(_, let offset, _, _) = error { return offset > 0 }
        }
        return false
    }

    // MARK: reading

    private mutating func read(_ range: Range<Int>, of file: RemoteModel.File)
        throws(DownloadError) -> [UInt8]
    {
        guard !range.isEmpty else { return [] }
        guard range.count <= budget else {
            throw DownloadError(
                "The headers and configuration of \(model.source) are larger than "
                    + "\(sizeText(Limits.remoteHeaderByteCount)). Download the model with bored "
                    + "model get."
            ).with(.downloadWholeFiles)
        }
        budget -= range.count
        let bytes: [UInt8]
        if let url = file.url {
            let request = TransferRequest(
                url: url, token: hub.token(for: url),
                range: range.count == file.byteCount ? nil : range,
                body: .memory(byteCount: range.count))
            let explanation = hub.explanation(
                of: model.repository ?? url, at: url, isRepository: model.repository != nil)
            bytes = try hub.body(of: request, explanation, note)
            if request.range == nil { wholeFiles[url] = bytes }
        } else {
            let copy = try File.open(file.copy ?? "", O_RDONLY)
            do { bytes = try copy.read(at: range.lowerBound, count: range.count) } catch {
                throw .cannot("read \(copy.path)", error.code)
            }
        }
        guard bytes.count == range.count else {
            throw DownloadError("\(file.name) is shorter than its listed size. Try again later.")
        }
        return bytes
    }
}
