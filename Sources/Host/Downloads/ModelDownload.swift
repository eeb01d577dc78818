import Glibc
public import Primitives

/// How far a download is.
public struct DownloadProgress: Hashable, Sendable {
    public enum Step: Hashable, Sendable {
        case fetching
        /// Comparing a file that this machine has already with its hash.
        case checking
    }

    public var step: Step
    /// Bytes that are there, and those of all files of the model.
    public var byteCount: Int
    public var totalByteCount: Int
    public var bytesPerSecond: Double?

    public var secondsLeft: Double? {
        bytesPerSecond.map { Double(totalByteCount - byteCount) / max(1, $0) }
    }
}

/// What a download tells its caller.
public enum DownloadEvent: Hashable, Sendable {
    /// A sentence for the person.
    case note(String)
    case progress(DownloadProgress)
}

/// A model whose files are all there, whole and checked.
public struct DownloadedModel: Sendable {
    /// What to import: a GGUF file, or a folder with safetensors.
    public let path: String
    fileprivate let paths: [String]
    fileprivate let folder: String

    /// Removes what was fetched for it; copies of other tools stay.
    public func remove() {
        for path in paths {
            Disk.remove(path)
            Disk.removeEmptyFolders(Disk.folder(of: path), upTo: folder)
        }
    }
}

/// Brings the files of one model onto this machine, by the name that people copy.
public final class ModelDownload {
    private let hub: Hub
    private let copies: LocalCopies
    private let folder: String
    private let now: () -> Instant
    private let refusal: (String) -> String?
    private let tell: (DownloadEvent) -> Bool
    /// Bytes of files that are done, and of all.
    private var doneByteCount = 0
    private var totalByteCount = 0
    private var speed = SpeedEstimate()

    /// - Parameters:
    ///   - folder: where files lie until they are imported.
    ///   - now: reads the monotonic clock.
    ///   - refusal: why the GGUF file at a path can't be used, or nil. It is asked when the file's
    ///     beginning is there: nobody should wait for gigabytes in vain.
    ///   - tell: hears what happens, several times a second; false stops the download.
    public init(
        into folder: String, environment: (String) -> String?, now: @escaping () -> Instant,
        refusal: @escaping (String) -> String? = { _ in nil },
        tell: @escaping (DownloadEvent) -> Bool
    ) throws(DownloadError) {
        let settings = try HubSettings(environment: environment) { Disk.text($0) }
        hub = try Hub(settings, environment: environment)
        copies = LocalCopies(settings, environment: environment)
        self.folder = folder
        self.now = now
        self.refusal = refusal
        self.tell = tell
    }

    /// Fetches what `text` names, as far as it isn't here. Throws one sentence that says why not.
    public func run(_ text: String) throws(DownloadError) -> DownloadedModel {
        switch try ModelAddress(text, endpoint: hub.settings.endpoint) {
        case .file(let url): try fetchFile(at: url)
        case .repository(let address): try fetchModel(address)
        }
    }

    // MARK: a repository

    private func fetchModel(_ address: RepositoryAddress) throws(DownloadError) -> DownloadedModel {
        let endpoint = address.endpoint ?? hub.settings.endpoint
        let listing = try listing(of: address, at: endpoint)
        let choice = try ModelChoice(address.choice, from: listing)
        if let note = choice.note { self.note(note) }
        let name = listing.name.split(separator: "/")
        let place = "\(folder)/\(name.joined(separator: "--"))/\(name.last ?? "")"
        if choice.isFolder { tidy(place, for: choice.files) }
        var files = choice.files
        for index in files.indices where files[index].byteCount < 0 {
            let facts = try hub.facts(about: url(of: files[index], in: listing, at: endpoint))
            files[index].byteCount = facts.byteCount
            files[index].digest = files[index].digest ?? facts.digest
        }
        totalByteCount = files.reduce(0) { $0 + $1.byteCount }
        var paths: [String] = []
        for file in files {
            let path = "\(place)/\(file.path)"
            try Disk.makeFolder(Disk.folder(of: path))
            if try !isHere(file, at: path, of: listing.name) {
                try checkRoom(at: path)
                let url = try url(of: file, in: listing, at: endpoint)
                let order = FileOrder(
                    url: url, token: hub.token(for: url), byteCount: file.byteCount,
                    digest: file.digest, version: nil, path: path)
                try fetch(
                    order, hub.explanation(of: listing.name, at: url, isRepository: true),
                    isAlone: files.count == 1)
            }
            doneByteCount += file.byteCount
            paths.append(path)
        }
        return DownloadedModel(
            path: choice.isFolder ? place : paths[0], paths: paths, folder: folder)
    }

    /// What the hub says, or what its cache on this machine knows where the hub can't be asked.
    private func listing(of address: RepositoryAddress, at endpoint: String)
        throws(DownloadError) -> RepositoryListing
    {
        let local = copies.listing(of: address)
        if hub.settings.isOffline {
            guard let local else {
                throw DownloadError(
                    "HF_HUB_OFFLINE is set, and this machine has no copy of \(address.name): "
                        + "take the variable out to fetch it.")
            }
            return local
        }
        do throws(DownloadError) {
            let listing = try hub.listing(of: address, at: endpoint, note: note)
            if listing.name.lowercased() != address.name.lowercased() {
                note("\(address.name) is called \(listing.name) now.")
            }
            return listing
        } catch {
            guard error.isOutOfReach, let local else { throw error }
            note("\(error) Taking the copy that this machine has.")
            return local
        }
    }

    private func url(
        of file: RepositoryFile, in listing: RepositoryListing, at endpoint: String
    ) throws(DownloadError) -> String {
        guard !hub.settings.isOffline else {
            throw DownloadError(
                "This machine has only some files of \(listing.name): the hub has to be asked for "
                    + "\(file.path).")
        }
        let revision = PercentEncoding.encode(listing.commit).replacing("/", with: "%2F")
        return "\(endpoint)/\(listing.name)/resolve/\(revision)/"
            + PercentEncoding.encode(file.path)
    }

    /// Removes files that an earlier version of the repository had, and that would be read too.
    private func tidy(_ place: String, for files: [RepositoryFile]) {
        for name in Disk.names(in: place) {
            let isWanted = files.contains { file in
                file.path.hasPrefix(name + "/") || name.hasPrefix(file.path)
            }
            if !isWanted { Disk.remove("\(place)/\(name)") }
        }
    }

    // MARK: a file of its own

    private func fetchFile(at url: String) throws(DownloadError) -> DownloadedModel {
        guard !hub.settings.isOffline else {
            throw DownloadError("HF_HUB_OFFLINE is set: take the variable out to fetch \(url).")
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
        totalByteCount = orders.reduce(0) { $0 + $1.byteCount }
        try Disk.makeFolder(folder + "/files")
        for order in orders {
            try checkRoom(at: order.path)
            try fetch(
                order, hub.explanation(of: order.url, at: order.url, isRepository: false),
                isAlone: orders.count == 1)
            doneByteCount += order.byteCount
        }
        return DownloadedModel(path: orders[0].path, paths: orders.map(\.path), folder: folder)
    }

    // MARK: one file of the model

    /// - Parameter isAlone: whether the file is the whole model.
    private func fetch(_ order: FileOrder, _ explanation: Explanation, isAlone: Bool)
        throws(DownloadError)
    {
        defer { Disk.removeEmptyFolders(Disk.folder(of: order.path), upTo: folder) }
        let download = try FileDownload(
            order, over: hub.transfers, explanation: explanation, now: now)
        speed = SpeedEstimate()
        let isGGUF = order.path.lowercased().hasSuffix(".gguf")
        try download.run(
            refusal: isAlone && isGGUF ? refusal : { _ in nil }, note: note,
            tell: { tellProgress(.fetching, $0) })
    }

    /// Whether the file is on this machine: fetched before, or by another tool, which gets a link.
    private func isHere(_ file: RepositoryFile, at path: String, of repository: String)
        throws(DownloadError) -> Bool
    {
        if Disk.byteCount(path) == file.byteCount, try isWhole(file, at: path) { return true }
        for copy in copies.candidates(for: file, of: repository) {
            guard try isWhole(file, at: copy), Disk.makeLink(at: path, to: copy) else { continue }
            note("\(file.path) is on this machine: \(copy)")
            return true
        }
        return false
    }

    private func isWhole(_ file: RepositoryFile, at path: String) throws(DownloadError) -> Bool {
        guard let digest = file.digest, let copy = try? OpenFile(path, O_RDONLY) else {
            return false
        }
        var hash = try LeadingHash(digest, byteCount: file.byteCount)
        speed = SpeedEstimate()
        while hash.add(from: copy, upTo: file.byteCount) {
            guard tellProgress(.checking, hash.byteCount) else { throw DownloadError.stopped }
        }
        return hash.digits() == digest.digits
    }

    /// Refuses what can't fit before it is fetched. Importing takes at least half as much again:
    /// weights of 32 bits become 16.
    private func checkRoom(at path: String) throws(DownloadError) {
        guard let free = Disk.freeByteCount(at: Disk.folder(of: path)) else { return }
        let missing = totalByteCount - doneByteCount - Disk.usedByteCount(path + ".part")
        let needed = missing + totalByteCount / 2
        guard free < needed else { return }
        throw DownloadError(
            "The disk of \(folder) has room for \(sizeText(free)), but fetching and importing this "
                + "model takes \(sizeText(needed)) at least: make room, or set --data to a folder "
                + "on another disk.")
    }

    private func note(_ sentence: String) { _ = tell(.note(sentence)) }

    private func tellProgress(_ step: DownloadProgress.Step, _ byteCount: Int) -> Bool {
        speed.add(byteCount, at: now())
        return tell(
            .progress(
                DownloadProgress(
                    step: step, byteCount: doneByteCount + byteCount,
                    totalByteCount: totalByteCount, bytesPerSecond: speed.bytesPerSecond)))
    }
}

/// Names of a GGUF file's parts: `model-00002-of-00003.gguf`.
enum SplitName {
    private static let tail = "-00001-of-00003"

    /// The name before the part's number and `.gguf`, and how many parts there are; nil for a file
    /// of its own.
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

    /// The addresses of all parts of the file at this one.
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
