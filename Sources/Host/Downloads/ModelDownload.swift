public import Checkpoints
import Glibc
import Platform
public import Primitives

/// The progress of a model download.
public struct DownloadProgress: Hashable, Sendable {
    /// The current phase of a model download: fetching a file, or verifying a local copy.
    public enum Step: Hashable, Sendable {
        case fetching
        /// A model download is verifying the hash of a file that is already on this machine.
        case checking
    }

    public var step: Step
    /// How many bytes of a model download are complete, and the total for all of the model's files.
    public var byteCount: Int
    public var totalByteCount: Int
    public var bytesPerSecond: Double?
    public var secondsLeft: Int?
}

extension TimeLeft {
    /// A window of fifteen seconds is enough to smooth over several connections.
    static let ofDownload = TimeLeft(
        sampleInterval: .milliseconds(250), settleTime: .milliseconds(500))
}

/// What a model download reports to its caller: a message for the user, or its progress.
public enum DownloadEvent: Hashable, Sendable {
    /// A message for the user about a model download, such as a rate limit delay or the chosen
    /// quantization.
    case note(String)
    case progress(DownloadProgress)
}

/// A model whose files are all downloaded and verified.
public struct DownloadedModel: Sendable {
    /// The path from which to import a downloaded model: a GGUF file or a safetensors directory.
    public let path: String
    /// The path of the mmproj file that was downloaded with a GGUF model, if any.
    public fileprivate(set) var projectorPath: String?
    fileprivate let paths: [String]
    fileprivate let folder: String

    /// Deletes a model's downloaded files. Copies that belong to other tools, which were only
    /// linked, are left alone.
    public func remove() {
        for path in paths {
            try? Files.remove(path)
            Files.removeEmptyDirectories(Files.parent(of: path), upTo: folder)
        }
    }
}

/// Downloads all files of a model, given its name or URL.
public final class ModelDownload {
    /// Which mmproj file is downloaded with a GGUF model from a repository.
    public var projectorChoice = ProjectorChoice.best
    let hub: Hub
    private let copies: LocalCopies
    let folder: String
    let now: () -> Instant
    private let refusal: (String) -> String?
    private let tell: (DownloadEvent) -> Bool
    /// The size in bytes of the model's files that are completely downloaded, and of all its files.
    var doneByteCount = 0
    var totalByteCount = 0
    var timeLeft = TimeLeft.ofDownload
    /// The repository listing that was fetched last, so that a download after an inspection gets
    /// the same commit without a second request.
    private(set) var lastListing: (address: RepositoryAddress, listing: RepositoryListing)?
    /// For each GGUF model whose header was in doubt, whether it only serves another model.
    var accessories: [GGUFModel: Bool] = [:]
    /// Whether the last of some files has the MTP layer of the model in the others.
    var fittingMTPFiles: [[RepositoryFile]: Bool] = [:]
    /// How many bytes covered the header of the GGUF model that was inspected last.
    private var headerByteCount = Limits.headerRequestByteCount
    /// The remote model that was opened last, with its weightless checkpoint and the byte range of
    /// each file's header.
    private(set) var inspected:
        (model: RemoteModel, outline: Checkpoint, headers: [String: Range<Int>])?
    var inspectedFiles: [String: [UInt8]] = [:]
    /// The remote mmproj file whose header was read last, which a model's quantizations share.
    private var lastProjector: (file: RemoteModel.File, region: NamedRegion, header: Range<Int>?)?

    /// Prepares a model download, with the Hugging Face and proxy settings from the environment.
    ///
    /// - Parameters:
    ///   - folder: the directory that holds files until they are imported.
    ///   - now: reads the monotonic clock.
    ///   - refusal: returns why the GGUF file at a path can't be used, or nil. Called as soon as
    ///     the header has arrived, to avoid downloading gigabytes for nothing.
    ///   - tell: receives events several times a second. Returning false stops the download.
    public init(
        into folder: String, environment: (String) -> String?, now: @escaping () -> Instant,
        refusal: @escaping (String) -> String? = { _ in nil },
        tell: @escaping (DownloadEvent) -> Bool
    ) throws(DownloadError) {
        let settings = try HubSettings(environment: environment) { Files.smallText($0) }
        hub = try Hub(settings, environment: environment, now: now)
        copies = LocalCopies(settings, environment: environment)
        self.folder = folder
        self.now = now
        self.refusal = refusal
        self.tell = tell
    }

    /// Reports every byte that arrives from now on.
    ///
    /// - Parameter isBackground: Whether nobody waits, so that other traffic gets more of the line.
    public func count(isBackground: Bool, arrivals: @escaping (Int) -> Void) {
        hub.transfers.onArrival = arrivals
        if isBackground { hub.transfers.targetDelay = Limits.backgroundDownloadDelay }
    }

    /// Downloads the missing files of the model that `text` names, each as a whole.
    public func run(_ text: String) throws(DownloadError) -> DownloadedModel {
        doneByteCount = 0
        return switch try ModelAddress(text, endpoint: hub.settings.endpoint) {
        case .file(let url): try fetchFile(at: url)
        case .repository(let address): try fetchModel(address)
        }
    }

    /// Downloads the LoRA adapter that `text` names. The result's path is that of its weights.
    public func runForAdapter(_ text: String) throws(DownloadError) -> DownloadedModel {
        doneByteCount = 0
        switch try ModelAddress(text, endpoint: hub.settings.endpoint) {
        case .file(let url): return try fetchFile(at: url)
        case .repository(let address):
            let endpoint = address.endpoint ?? hub.settings.endpoint
            let listing = try listing(of: address, at: endpoint)
            let choice = try ModelChoice(adapter: address.choice, from: listing)
            return try fetch(choice, of: listing, at: endpoint)
        }
    }

    // MARK: inspecting

    /// Finds the files of the model that `text` names, without downloading them.
    ///
    /// - Parameter allQuantizations: whether a repository name without a selector yields all of the
    ///   repository's GGUF models, smallest first, instead of the default one.
    public func find(_ text: String, allQuantizations: Bool = false) throws(DownloadError)
        -> [RemoteModel]
    {
        switch try ModelAddress(text, endpoint: hub.settings.endpoint) {
        case .file(let url):
            let files = try orders(forFileAt: url).map { order in
                let name = String(order.path.split(separator: "/").last ?? "")
                return RemoteModel.File(
                    name: name, byteCount: order.byteCount, url: order.url, identity: order.identity
                )
            }
            return [
                RemoteModel(
                    source: text, repository: nil, files: files, isFolder: false,
                    place: String(url.prefix { $0 != "?" }))
            ]
        case .repository(let address):
            let listing = try listing(of: address, at: address.endpoint ?? hub.settings.endpoint)
            let all = GGUFModel.all(in: listing.files)
            guard allQuantizations, address.choice == .any, all.count > 1 else {
                let choice = try self.choice(address.choice, from: listing)
                return [try remote(choice, named: text, address, listing)]
            }
            let name =
                (address.endpoint.map { $0 + "/" } ?? "") + listing.name
                + (address.revision == "main" ? "" : "@" + listing.commit)
            return try all.prefix(Limits.comparedQuantizationCount).map {
                model throws(DownloadError) in
                // After a colon, a path is a selector in every form of address.
                let word = model.word(among: all).dropFirst()
                let choice = ModelChoice(files: model.files, isFolder: false)
                return try remote(choice, named: "\(name):\(word)", address, listing)
            }.sorted { $0.byteCount < $1.byteCount }
        }
    }

    /// The name of a repository's model with its commit and file, which always means the same
    /// weights. Throws for a model elsewhere.
    public func pinned(_ text: String) throws(DownloadError) -> String {
        let endpoint = hub.settings.endpoint
        guard case .repository(let address) = try ModelAddress(text, endpoint: endpoint),
            [nil, endpoint, HubSettings.standardEndpoint].contains(address.endpoint)
        else {
            throw DownloadError(
                "\(text) is not a Hugging Face repository. Upload the model to one.")
        }
        let listing = try listing(of: address, at: endpoint)
        let choice = try self.choice(address.choice, from: listing)
        let isWhole = choice.isFolder && address.choice == .any
        let file = choice.files.first { WeightFile.isOne($0.path[...]) }
        return "\(listing.name)@\(listing.commit)" + (isWhole ? "" : ":" + (file?.path ?? ""))
    }

    /// Opens a remote model from its headers, configuration and tokenizer. Its weights read as
    /// zeros. Throws a `DownloadError` if the headers can't be fetched, and a `CheckpointError` if
    /// they are invalid.
    public func open(_ model: RemoteModel) throws -> Checkpoint {
        var reader = HeaderReader(
            hub: hub, model: model, note: note, firstRequestByteCount: headerByteCount)
        defer { headerByteCount = reader.firstRequestByteCount }
        inspected = nil
        let outline = try reader.open()
        (inspected, inspectedFiles) = ((model, outline, reader.headers), reader.wholeFiles)
        return outline
    }

    /// Reads the header of the mmproj file of the remote model that was opened last, and returns
    /// the file with zeros for its weights. Returns nil if the model has none.
    public func openProjector() throws(DownloadError) -> NamedRegion? {
        guard let model = inspected?.model, let file = model.projector else { return nil }
        if lastProjector?.file != file {
            var reader = HeaderReader(hub: hub, model: model, note: note, firstRequestByteCount: 0)
            let region = try reader.projector(file)
            lastProjector = (file, region, reader.headers[file.name])
        }
        inspected?.headers[file.name] = lastProjector?.header
        return lastProjector?.region
    }

    /// The download speed that remote models' headers arrived at over one connection, in bytes per
    /// second; nil if they were too small to tell.
    public var headerBytesPerSecond: Double? { hub.bytesPerSecond }

    func remote(
        _ choice: ModelChoice, named source: String, _ address: RepositoryAddress,
        _ listing: RepositoryListing
    ) throws(DownloadError) -> RemoteModel {
        let endpoint = address.endpoint ?? hub.settings.endpoint
        let choice = try choice.with(projectorChoice, from: listing)
        var files = try sized(choice.allFiles, in: listing, at: endpoint).map {
            file throws(DownloadError) in
            let copy = copies.candidates(for: file, of: listing.name).first
            let isLocal = copy != nil && listing.isFromCache
            return RemoteModel.File(
                name: choice.isFolder ? file.path : file.name, byteCount: file.byteCount,
                url: isLocal ? nil : try url(of: file, in: listing, at: endpoint), copy: copy,
                identity: file.digest?.digits ?? "")
        }
        let projector = choice.projector == nil ? nil : files.popLast()
        return RemoteModel(
            source: source, repository: listing.name, files: files, isFolder: choice.isFolder,
            projector: projector,
            place: ([hub.settings.endpoint, HubSettings.standardEndpoint].contains(endpoint)
                ? "" : endpoint + "/") + address.text, commit: listing.commit,
            isFromCache: listing.isFromCache, paths: choice.files.map(\.path))
    }

    // MARK: repositories

    private func fetchModel(_ address: RepositoryAddress) throws(DownloadError) -> DownloadedModel {
        let endpoint = address.endpoint ?? hub.settings.endpoint
        let listing = try listing(of: address, at: endpoint)
        let choice = try self.choice(address.choice, from: listing)
            .with(projectorChoice, from: listing)
        return try fetch(choice, of: listing, at: endpoint)
    }

    private func fetch(_ choice: ModelChoice, of listing: RepositoryListing, at endpoint: String)
        throws(DownloadError) -> DownloadedModel
    {
        if let note = choice.note { self.note(note) }
        let place = place(of: listing)
        if choice.isFolder { tidy(place, for: choice.files) }
        let files = try sized(choice.allFiles, in: listing, at: endpoint)
        totalByteCount = files.reduce(0) { $0 + $1.byteCount }
        var paths: [String] = []
        for file in files {
            let path = choice.path(of: file, in: place)
            try Files.makeParent(of: path)
            if try !isHere(file, at: path, of: listing.name) {
                try checkRoom(at: path)
                let order = try order(for: file, in: listing, at: endpoint, to: path)
                try fetch(
                    order, hub.explanation(of: listing.name, at: order.url, isRepository: true),
                    isAlone: choice.files.count == 1 && paths.isEmpty)
            }
            doneByteCount += file.byteCount
            paths.append(path)
        }
        return DownloadedModel(
            path: choice.isFolder ? place : paths[0],
            projectorPath: choice.projector == nil ? nil : paths.last, paths: paths, folder: folder)
    }

    /// The directory into which a repository's files are downloaded as a whole.
    func place(of listing: RepositoryListing) -> String {
        let name = listing.name.split(separator: "/")
        return "\(folder)/\(name.joined(separator: "--"))/\(name.last ?? "")"
    }

    func order(
        for file: RepositoryFile, in listing: RepositoryListing, at endpoint: String,
        to path: String
    ) throws(DownloadError) -> FileOrder {
        let url = try url(of: file, in: listing, at: endpoint)
        return FileOrder(
            url: url, token: hub.token(for: url), byteCount: file.byteCount, digest: file.digest,
            version: nil, path: path)
    }

    /// Asks the server for the size and hash of each file whose size a repository's listing omits.
    func sized(
        _ files: [RepositoryFile], in listing: RepositoryListing, at endpoint: String
    ) throws(DownloadError) -> [RepositoryFile] {
        var files = files
        for index in files.indices where files[index].byteCount < 0 {
            let facts = try hub.facts(about: url(of: files[index], in: listing, at: endpoint))
            files[index].byteCount = facts.byteCount
            files[index].digest = files[index].digest ?? facts.digest
        }
        return files
    }

    func listing(of address: RepositoryAddress, at endpoint: String)
        throws(DownloadError) -> RepositoryListing
    {
        if let lastListing, lastListing.address == address { return lastListing.listing }
        do throws(DownloadError) {
            let listing = try fetchListing(of: address, at: endpoint)
            lastListing = (address, listing)
            return listing
        } catch {
            var error = error
            error.isOfListing = true
            throw error
        }
    }

    /// Fetches the repository's listing, falling back to the local Hugging Face cache when offline.
    private func fetchListing(of address: RepositoryAddress, at endpoint: String)
        throws(DownloadError) -> RepositoryListing
    {
        var local = copies.listing(of: address)
        local?.isFromCache = true
        if hub.settings.isOffline {
            guard let local else {
                throw DownloadError(
                    "HF_HUB_OFFLINE is set, and there is no local copy of \(address.name). Unset "
                        + "the variable to download it.", isOutOfReach: true)
            }
            return local
        }
        do throws(DownloadError) {
            let listing = try hub.listing(of: address, at: endpoint, note: note)
            if listing.name.lowercased() != address.name.lowercased() {
                note("\(address.name) has been renamed to \(listing.name).")
            }
            return listing
        } catch {
            guard error.isOutOfReach, let local else { throw error }
            note("\(error) Using the local copy.")
            return local
        }
    }

    private func url(
        of file: RepositoryFile, in listing: RepositoryListing, at endpoint: String
    ) throws(DownloadError) -> String {
        guard !hub.settings.isOffline else {
            throw DownloadError(
                "The local copy of \(listing.name) is incomplete: \(file.path) must be "
                    + "downloaded.")
        }
        let revision = PercentEncoding.encode(listing.commit).replacing("/", with: "%2F")
        return "\(endpoint)/\(listing.name)/resolve/\(revision)/"
            + PercentEncoding.encode(file.path)
    }

    /// Removes from a model's download directory the files left by an earlier revision, which the
    /// import would otherwise read.
    private func tidy(_ place: String, for files: [RepositoryFile]) {
        for name in Files.list(place) {
            let isWanted = files.contains { file in
                file.path.hasPrefix(name + "/") || name.hasPrefix(file.path)
            }
            if !isWanted { try? Files.remove("\(place)/\(name)") }
        }
    }

    // MARK: direct URLs

    func orders(forFileAt url: String) throws(DownloadError) -> [FileOrder] {
        guard !hub.settings.isOffline else {
            throw DownloadError("HF_HUB_OFFLINE is set. Unset it to download \(url).")
        }
        var orders: [FileOrder] = []
        for url in SplitName.all(of: url) {
            let facts = try hub.facts(about: url)
            let path = url.firstRange(of: "://").map { url[$0.upperBound...] } ?? url[...]
            let name = (path.prefix { $0 != "?" }.split(separator: "/").last ?? "").percentDecoded
            guard RepositoryListing.isUsable(name) else { throw ModelAddress.wrong(url[...]) }
            orders.append(
                FileOrder(
                    url: url, token: hub.token(for: url), byteCount: facts.byteCount,
                    digest: facts.digest, version: facts.version, hasParts: facts.hasParts,
                    path: "\(folder)/files/\(name)"))
        }
        return orders
    }

    private func fetchFile(at url: String) throws(DownloadError) -> DownloadedModel {
        let orders = try orders(forFileAt: url)
        totalByteCount = orders.reduce(0) { $0 + $1.byteCount }
        try Files.makeParent(of: orders[0].path)
        for order in orders {
            try checkRoom(at: order.path)
            try fetch(
                order, hub.explanation(of: order.url, at: order.url, isRepository: false),
                isAlone: orders.count == 1)
            doneByteCount += order.byteCount
        }
        return DownloadedModel(path: orders[0].path, paths: orders.map(\.path), folder: folder)
    }

    // MARK: individual files

    /// Downloads one of a model's files and reports its progress.
    ///
    /// - Parameter isAlone: whether the file is the whole model. Only then is a GGUF header checked
    ///   during the download.
    func fetch(_ order: FileOrder, _ explanation: Explanation, isAlone: Bool)
        throws(DownloadError)
    {
        defer { Files.removeEmptyDirectories(Files.parent(of: order.path), upTo: folder) }
        let download = try FileDownload(
            order, over: hub.transfers, explanation: explanation, now: now, note: note)
        timeLeft = .ofDownload
        let isGGUF = order.path.lowercased().hasSuffix(".gguf")
        try download.run(
            refusal: isAlone && isGGUF ? refusal : { _ in nil },
            tell: { tellProgress(.fetching, $0) })
    }

    /// Whether a file to download is already on this machine with the right hash. A copy that
    /// another tool, such as Ollama, downloaded is linked to `path`.
    private func isHere(_ file: RepositoryFile, at path: String, of repository: String)
        throws(DownloadError) -> Bool
    {
        if Files.byteCount(path) == file.byteCount, try isWhole(file, at: path) { return true }
        guard let copy = try verifiedCopy(of: file, in: repository) else { return false }
        return link(path, to: copy, of: file)
    }

    /// The path of another tool's copy of a file to download that has the right hash, if any.
    func verifiedCopy(of file: RepositoryFile, in repository: String) throws(DownloadError)
        -> String?
    {
        for copy in copies.candidates(for: file, of: repository)
        where try isWhole(file, at: copy) {
            return copy
        }
        return nil
    }

    /// Links another tool's copy of a file into a download directory, and tells the user. Returns
    /// false if the file system doesn't support links.
    func link(_ path: String, to copy: String, of file: RepositoryFile) -> Bool {
        do { try Files.makeLink(at: path, to: copy) } catch { return false }
        note("Found a local copy of \(file.path): \(copy)")
        return true
    }

    func isWhole(_ file: RepositoryFile, at path: String) throws(DownloadError) -> Bool {
        guard let digest = file.digest, let copy = try? File(path, O_RDONLY) else {
            return false
        }
        var hash = try LeadingHash(digest, byteCount: file.byteCount)
        timeLeft = .ofDownload
        while hash.add(from: copy, upTo: file.byteCount) {
            guard tellProgress(.checking, hash.byteCount) else { throw DownloadError.stopped }
        }
        return hash.digits() == digest.digits
    }

    /// Throws before a download if the disk has too little room for the model. Importing needs at
    /// least half the download's size on top, since 32-bit weights become 16-bit.
    private func checkRoom(at path: String) throws(DownloadError) {
        let written = (try? File(path + ".part", O_RDONLY).allocatedByteCount) ?? 0
        let missing = totalByteCount - doneByteCount - written
        try requireRoom(for: missing + totalByteCount / 2, in: Files.parent(of: path))
    }

    func note(_ sentence: String) { _ = tell(.note(sentence)) }

    func tellProgress(_ step: DownloadProgress.Step, _ byteCount: Int) -> Bool {
        let now = now()
        timeLeft.record(remaining: Double(totalByteCount - doneByteCount - byteCount), at: now)
        return tell(
            .progress(
                DownloadProgress(
                    step: step, byteCount: doneByteCount + byteCount,
                    totalByteCount: totalByteCount, bytesPerSecond: timeLeft.rate(at: now),
                    secondsLeft: timeLeft.seconds(at: now))))
    }
}

/// Parses the names of a split GGUF file's parts, such as `model-00002-of-00003.gguf`.
enum SplitName {
    private static let tail = "-00001-of-00003"

    /// Parses the file name of one part of a split GGUF model into the name before the part number,
    /// and the number of parts. Nil if the file is not split.
    static func parse(_ name: String) -> (stem: String, count: Int)? {
        guard name.lowercased().hasSuffix(".gguf") else { return nil }
        let stem = name.dropLast(".gguf".count)
        let numbers = stem.suffix(tail.count)
        let isPart =
            numbers.count == tail.count
            && zip(numbers, tail).allSatisfy { $1.isNumber ? $0.isNumber && $0.isASCII : $0 == $1 }
        guard isPart, let count = Int(numbers.suffix(5)), (1...Limits.splitCount).contains(count)
        else { return nil }
        return (String(stem.dropLast(tail.count)), count)
    }

    /// Returns the URLs of all parts of a split GGUF model, given the URL of any one.
    static func all(of url: String) -> [String] {
        let path = url.prefix { $0 != "?" }
        guard let (stem, count) = parse(String(path)) else { return [url] }
        func digits(_ number: Int) -> String {
            String(repeating: "0", count: 5 - String(number).count) + String(number)
        }
        return (1...count).map { number in
            "\(stem)-\(digits(number))-of-\(digits(count)).gguf" + url.dropFirst(path.count)
        }
    }
}
