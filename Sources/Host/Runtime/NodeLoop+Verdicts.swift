import Glibc
import Mailboxes
import MeshNode
import Pieces
import Platform
import Primitives
import Store
import Trust
import Wire

/// The state with which a client's loop follows the file `convictions`.
struct ConvictionWatch {
    fileprivate static let interval = Interval.seconds(1)

    fileprivate var stamp: Files.Stamp?
    fileprivate var nextLook = Instant.origin
    fileprivate var nextFetch = Instant.origin
}

/// Saves a client's convictions, shares them with the other processes of its data directory, and
/// has accusations verified.
extension NodeLoop {
    /// Whether this computer is still finding out which of two workers was wrong.
    public var isSettlingDispute: Bool { auditor.isSettlingDispute }

    var verdictDeadline: Instant { auditor.isBusy ? convictionWatch.nextLook : .never }

    mutating func tendVerdicts(at now: Instant) {
        guard node.isTransient, let directory else { return }
        if convictionWatch.nextLook <= now {
            convictionWatch.nextLook = now + ConvictionWatch.interval
            readConvictions(in: directory, at: now)
        }
        guard let store, auditor.isBusy else { return }
        var auditor = auditor
        let outcome = auditor.advance(directory, store, at: now) {
            fetchModel(for: $0, into: store)
        }
        self.auditor = auditor
        switch outcome {
        case .verdict(let conviction): node.add(conviction, at: now)
        case .undecided(let accusation, _) where !isOpen(accusation): break
        case .undecided(let accusation, let reason):
            warn(
                "node \(node.names.label(of: accusation.node)) stays accused, so all its work is "
                    + "checked; to decide, run bored audit "
                    + "\(directory.evidenceFile(ofAccusation: accusation)): \(reason)")
        case nil: break
        }
    }

    /// Whether no other process has decided on an accusation.
    private func isOpen(_ accusation: Conviction) -> Bool {
        let saved = accusation.proof.flatMap {
            try? directory?.convictions().conviction(of: accusation.node, by: $0)
        }
        return saved?.status ?? .accused == .accused
    }

    private mutating func readConvictions(in directory: DataDirectory, at now: Instant) {
        let stamp = Files.stamp(directory.convictionsPath)
        guard exchange(&convictionWatch.stamp, with: stamp) != stamp, stamp != nil else { return }
        do {
            let news = node.merge(try directory.savedTrust(), at: now)
            for accusation in news where accusation.status == .accused {
                if node.settings.trust.isServer, store != nil { auditor.add(accusation) }
            }
            // Two processes may have written the file at once.
            try? directory.keep(node.convictions)
        } catch {
            warn("\(error)")
        }
    }

    /// Returns whether the pieces that an audit needs have arrived, or nil if they won't.
    private mutating func fetchModel(for audit: EvidenceAudit, into store: ModelStore) -> Bool? {
        guard node.verdicts.isActive else { return nil }
        guard convictionWatch.nextFetch <= SystemClock.now() else { return false }
        convictionWatch.nextFetch = SystemClock.now() + ConvictionWatch.interval / 2
        guard let model = store.model(audit.program) else {
            with { $0.findModel(.digest(audit.program), isServed: false, at: $1, into: &$2) }
            return false
        }
        let missing = audit.pieces(of: model.manifest).filter { !model.isComplete[$0] }
        let byteCount = missing.reduce(0) { $0 + model.manifest.pieces[$1].byteCount }
        guard byteCount < store.spareByteCount / 2 else { return nil }
        if !missing.isEmpty,
            !missing.contains(where: { node.awaits(pieceIndex: $0, of: audit.program) })
        {
            let pieces = store.statuses(of: model.manifest)
            with { $0.addModel(model.signed, pieces: pieces, isServed: false, at: $1, into: &$2) }
        }
        for index in missing {
            makeRoom()
            with { $0.fetch(model: audit.program, pieceIndex: index, at: $1, into: &$2) }
        }
        return missing.isEmpty
    }

    // MARK: effects

    /// Writes synchronously, because a client's process may exit right afterward.
    mutating func keep(_ conviction: Conviction, evidence: [UInt8]?) {
        var sentence = self.sentence(about: conviction)
        do throws(DataError) {
            try directory?.keep(evidence: evidence, of: conviction)
            if conviction.status == .accused, directory != nil, store != nil {
                auditor.add(conviction)
            } else if conviction.status == .proven, conviction.accuser == nil, let directory {
                sentence? +=
                    "; to verify, run bored audit \(directory.evidenceFile(of: conviction.node))"
            }
        } catch {
            sentence = (sentence ?? "a node is accused") + "; the evidence is lost: \(error)"
        }
        try? directory?.keep(node.reputation)
        try? directory?.keep(node.convictions)
        if let sentence { warn(sentence) }
    }

    private func sentence(about conviction: Conviction) -> String? {
        guard conviction.proof != nil, !node.settings.isObserver else { return nil }
        let subject = "node \(node.names.label(of: conviction.node))"
        let accuser = conviction.accuser.map { "member \($0.short)" }
        switch conviction.status {
        case .reported: return nil
        case .accused:
            return accuser.map { "\($0) accuses \(subject) of a wrong result; verifying the proof" }
        case .proven:
            let later = conviction.notedAt + TrustSettings.repairSeconds
            let isLong = node.reputation.isShunned(conviction.node, at: later)
            return "\(subject) signed a wrong result and is banned for "
                + (isLong ? "a week" : "\(TrustSettings.repairSeconds / 60) minutes")
        case .refuted:
            return accuser.map {
                "\($0) has accused \(subject) falsely, and its accusations are ignored for a week"
            }
        }
    }

    mutating func readProof(_ request: VerdictExchange.ProofRequest) {
        let path = directory?.evidenceFile(of: request.node) ?? ""
        // If the queue is full, the proof is asked for again.
        disk.submit { [answers] in
            let part = try? File(path, O_RDONLY).read(
                at: request.offset, count: Limits.proofPartByteCount)
            answers.post(.disk(.proof(request, byteCount: Files.byteCount(path) ?? 0, part ?? [])))
        }
    }
}
