import Platform
import Primitives

/// Starts the download of a model that is converted while it arrives.
extension ModelDownload {
    /// One file of a model to stream, with the repository entry that other tools' copies are found
    /// by, if it has one.
    private typealias Wanted = (order: FileOrder, file: RepositoryFile?)

    /// Begins or resumes a streaming download of the model that `open` read last, and fetches its
    /// configuration and tokenizer.
    ///
    /// Returns nil if `run` must download whole files instead: if the file system can't free parts
    /// of a file, or if an earlier download of whole files can be resumed.
    public func stream() throws(DownloadError) -> ModelStream? {
        guard let (model, _, _) = inspected, !hub.settings.isOffline else { return nil }
        switch try ModelAddress(model.source, endpoint: hub.settings.endpoint) {
        case .file(let url):
            let orders = try orders(forFileAt: url)
            guard canStream(orders) else { return nil }
            let root = root(for: "files--" + Files.name(of: orders[0].path))
            let wanted = orders.map { order -> Wanted in
                var order = order
                order.path = root + "/" + Files.name(of: order.path)
                return (order, nil)
            }
            return try stream(wanted, at: wanted[0].order.path, in: root, of: nil)
        case .repository(let address):
            let endpoint = address.endpoint ?? hub.settings.endpoint
            let listing = try listing(of: address, at: endpoint)
            let choice = try self.choice(address.choice, from: listing)
                .with(projectorChoice, from: listing)
            var files = try sized(choice.allFiles, in: listing, at: endpoint)
            // A layer that spans two shards spans neighbors.
            if choice.isFolder { files.sort { $0.path < $1.path } }
            func orders(in place: String) throws(DownloadError) -> [FileOrder] {
                try files.map { file throws(DownloadError) in
                    let path = choice.path(of: file, in: place)
                    return try order(for: file, in: listing, at: endpoint, to: path)
                }
            }
            guard canStream(try orders(in: place(of: listing))) else { return nil }
            if let note = choice.note { self.note(note) }
            let root = root(
                for: listing.name.replacing("/", with: "--")
                    + (choice.isFolder ? "" : "--" + files[0].name))
            let place = root + "/" + Files.name(of: place(of: listing))
            let wanted = zip(try orders(in: place), files).map { Wanted($0, $1) }
            let path = choice.isFolder ? place : wanted[0].order.path
            let stream = try stream(wanted, at: path, in: root, of: listing.name)
            stream?.projectorPath = choice.projector.map { choice.path(of: $0, in: place) }
            return stream
        }
    }

    /// The directories of a repository's unfinished downloads.
    public static func unfinished(_ text: String, in folder: String) -> [String] {
        guard case .repository(let address) = try? ModelAddress(text, endpoint: nil) else {
            return []
        }
        let name = address.name.replacing("/", with: "--").lowercased()
        return [folder, folder + "/streams"].flatMap { parent in
            Files.list(parent).filter { ($0.lowercased() + "--").hasPrefix(name + "--") }.map {
                parent + "/" + $0
            }
        }
    }

    private func root(for name: String) -> String {
        folder + "/streams/" + String(decoding: name.utf8.prefix(200), as: UTF8.self)
    }

    /// Whether a model can be streamed, given the orders for downloading it as whole files.
    private func canStream(_ orders: [FileOrder]) -> Bool {
        let isBegun = orders.contains { order in
            order.byteCount > Limits.headerRequestByteCount
                && (Files.byteCount(order.path) ?? Files.byteCount(order.path + ".part")) != nil
        }
        guard !isBegun, orders.allSatisfy(\.hasParts), (try? Files.makeDirectory(folder)) != nil
        else {
            return false
        }
        return StreamFiles.canPunchHoles(in: folder)
    }

    private func stream(
        _ wanted: [Wanted], at path: String, in root: String, of repository: String?
    ) throws(DownloadError) -> ModelStream? {
        guard let (model, _, _) = inspected else { return nil }
        let url = wanted[0].order.url
        let explanation = hub.explanation(
            of: repository ?? url, at: url, isRepository: repository != nil)
        doneByteCount = 0
        totalByteCount = wanted.reduce(0) { $0 + $1.order.byteCount }
        var streamed: [FileOrder] = []
        var whole: [(wanted: Wanted, copy: String?)] = []
        for (order, file) in wanted {
            let copy = try file.flatMap { file throws(DownloadError) in
                try verifiedCopy(of: file, in: repository ?? "")
            }
            let isWeights = !model.isFolder || order.path.hasSuffix(".safetensors")
            if copy == nil, isWeights, order.byteCount > 0, order.digest?.isGitBlob != true {
                streamed.append(order)
            } else {
                whole.append(((order, file), copy))
                if copy != nil { doneByteCount += order.byteCount }
            }
        }
        let lines = wanted.map { order, _ in
            let isStreamed = streamed.contains { $0.path == order.path }
            return
                "\(Files.name(of: order.path)) \(order.byteCount) \(order.identity) \(isStreamed)"
        }
        let isKnown = streamed.allSatisfy { !$0.identity.isEmpty }
        let files = try StreamFiles(
            streamed, in: root, identity: isKnown ? lines.joined(separator: "\n") : nil)
        for ((order, file), copy) in whole {
            try Files.makeParent(of: order.path)
            if let copy, let file, link(order.path, to: copy, of: file) { continue }
            if let bytes = inspectedFiles.removeValue(forKey: order.url) {
                try? Files.write(bytes, to: order.path, isDurable: false)
            }
            if try file.map({ file throws(DownloadError) in try isWhole(file, at: order.path) })
                != true
            {
                try fetch(order, explanation, isAlone: false)
            }
            if copy == nil { doneByteCount += order.byteCount }
        }
        timeLeft = .ofDownload
        return ModelStream(path: path, files: files, download: self, explanation: explanation)
    }

    /// Throws unless the disk of a download directory has the given number of bytes free.
    func requireRoom(for needed: Int, in place: String) throws(DownloadError) {
        guard let room = Files.spareByteCount(at: place) else { return }
        let free = Int(clamping: room)
        guard free < needed else { return }
        throw DownloadError(
            "\(folder) has \(sizeText(free)) free besides a reserve, but downloading and "
                + "importing this model needs at least \(sizeText(needed)). Free up space, or "
                + "set --data to a directory on another disk."
        ).with(.needsRoom)
    }
}
