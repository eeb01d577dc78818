internal import Identity
internal import Primitives

/// A node's side of the task protocol as a worker: admits tasks, fetches their inputs, shares its
/// cores between clients, and keeps results until they are collected.
struct TaskWorker: Sendable {
    private enum Phase: Sendable {
        /// A task waits for its inputs or for a free core.
        case queued
        case running
        case finished(TaskReceipt, BlobUpload)
    }

    private struct HeldTask: Sendable {
        let party: Party
        let description: TaskDescription
        /// The position of a task in the order of arrival.
        let sequence: Int
        var phase = Phase.queued
        var download: InputDownload?
        var expiresAt: Instant

        var isQueued: Bool { if case .queued = phase { true } else { false } }
        var isRunning: Bool { if case .running = phase { true } else { false } }
        var resultByteCount: Int {
            if case .finished(let receipt, _) = phase { receipt.result.byteCount } else { 0 }
        }
    }

    /// An input that a client has sent. Other clients can't use it, or find out that it is here.
    private struct Input: Sendable {
        let client: NodeID
        /// The program of the task for which an input was fetched.
        let program: TaskProgram
        let blob: Blob
        var usedAt: Instant
    }

    private let keys: NodeKeys
    private let coreCount: Int
    /// The number of tasks that a fleet's policy lets this node run at once, if it has a limit.
    var slotLimit: Int?
    /// The clients and programs whose tasks the driver has agreed to run, oldest first.
    private var grants: [(client: NodeID, inquiry: TaskInquiry)] = []
    private var tasks = OrderedTable<TaskToken, HeldTask>()
    private var inputs: [Input] = []
    private var forwarder = BlobForwarder()
    private var cores = CoreSharing()
    private var offerCount = 0
    /// Since when interactive requests have needed this computer's cores, if they do.
    private var pausedSince: Instant?
    private(set) var nextDeadline = Instant.never

    init(keys: NodeKeys, slotCount: Int) {
        self.keys = keys
        coreCount = min(slotCount, Limits.taskSlotCount)
    }

    private var slotCount: Int { min(coreCount, slotLimit ?? .max) }
    var clients: [NodeID] { tasks.keys.map(\.client) }
    /// The nodes for which, or to which, this worker may forward inputs.
    var forwardingParties: [NodeID] { forwarder.parties }
    var inputByteCount: Int { inputs.reduce(0) { $0 + $1.blob.bytes.count } }
    var isWorkingForOthers: Bool { cores.hasTask(ofOtherThan: keys.id) }
    var isPaused: Bool { pausedSince != nil }

    // MARK: admission

    mutating func ask(
        _ inquiry: TaskInquiry, from client: NodeID, refusal: TaskRefusal?, _ out: inout TaskOutput
    ) {
        let refusal = slotCount == 0 ? .unsupported : refusal ?? (yields(client) ? .busy : nil)
        guard let refusal else { return out.emit(.work(.inquire(inquiry, client: client))) }
        answer(inquiry, of: client, refusal: refusal, &out)
    }

    /// Whether a client's tasks have to wait for interactive requests.
    private func yields(_ client: NodeID) -> Bool { isPaused && client != keys.id }

    mutating func answer(
        _ inquiry: TaskInquiry, of client: NodeID, refusal: TaskRefusal?, _ out: inout TaskOutput
    ) {
        grants.removeAll { $0.client == client && $0.inquiry.program == inquiry.program }
        if refusal == nil {
            grants = grants.suffix(Limits.taskGrantCount - 1) + [(client, inquiry)]
            if client != keys.id { out.send(.sharesBlobs, to: client) }
        }
        let slots = refusal == nil ? slotCount : 0
        out.send(.workerStatus(inquiry.program, refusal: refusal, slotCount: slots), to: client)
    }

    mutating func offer(
        _ description: TaskDescription, ticket: UInt64, from peer: TaskPeer, at now: Instant,
        _ out: inout TaskOutput
    ) {
        let party = peer.party
        let token = TaskToken(client: party.peer, ticket: ticket)
        guard !tasks.contains(token), !cores.contains(token) else { return }
        // A client that has left the circle has to ask again.
        let isGranted = grants.contains { client, inquiry in
            client == party.peer && inquiry.program == description.program
                && (peer.isInCircle || !inquiry.isInCircle)
        }
        var refusal = peer.refusal ?? (!isGranted ? .notAsked : yields(party.peer) ? .busy : nil)
        if refusal == nil, !makeRoom(for: description, of: party, &out) { refusal = .busy }
        if let refusal {
            out.counters.refused += 1
            return out.send(.taskStatus(ticket: ticket, .refused(refusal)), to: party.peer)
        }
        offerCount += 1
        tasks[token] = HeldTask(
            party: party, description: description, sequence: offerCount,
            expiresAt: now + TaskSettings.leaseTime)
        nextDeadline = min(nextDeadline, now + TaskSettings.renewalInterval)
        out.send(.taskStatus(ticket: ticket, .held), to: party.peer)
        advance(at: now, &out)
    }

    /// Whether a worker has room for another task. If it has too little, a client that holds more
    /// than its share loses a task that is not running.
    private mutating func makeRoom(
        for description: TaskDescription, of party: Party, _ out: inout TaskOutput
    ) -> Bool {
        // A job that has moved on to other inputs, such as the next round's, won't come back.
        inputs = inputs.filter {
            $0.client != party.peer || $0.program != description.program || isNeeded($0)
                || description.inputs.contains($0.blob.reference)
        }
        inputs = Array(inputs.filter(isNeeded) + inputs.filter { !isNeeded($0) }.suffix(8))
        func hasRoom() -> Bool {
            tasks.count < 8 * slotCount + 8
                && heldByteCount(adding: description, of: party.peer) <= Limits.heldBlobByteCount
        }
        if !hasRoom() { inputs = inputs.filter(isNeeded) }
        while !hasRoom() {
            // One task weighs as much as a mebibyte of blobs.
            let shares = tasks.values.map { task in
                let byteCount = task.description.inputs.reduce(0) { $0 + $1.byteCount }
                return (party: task.party, amount: 1 + (byteCount + task.resultByteCount) >> 20)
            }
            let wanted = 1 + description.inputs.reduce(0) { $0 + $1.byteCount } >> 20
            guard let greedy = party.greedier(among: shares, wanting: wanted),
                let index = tasks.values.lastIndex(where: { $0.party == greedy && !$0.isRunning })
            else { return false }
            drop(tasks.keys[index], status: .refused(.busy), &out)
            inputs = inputs.filter(isNeeded)
        }
        return true
    }

    private func isNeeded(_ input: Input) -> Bool {
        tasks.values.contains {
            $0.party.peer == input.client && $0.description.inputs.contains(input.blob.reference)
        }
    }

    /// The size of a worker's results and inputs, counting those inputs that have yet to arrive.
    private func heldByteCount(adding new: TaskDescription, of client: NodeID) -> Int {
        var held = new.inputs.map { (client, $0) } + inputs.map { ($0.client, $0.blob.reference) }
        for task in tasks.values { held += task.description.inputs.map { (task.party.peer, $0) } }
        var counted: [NodeID: Set<BlobReference>] = [:]
        return held.reduce(resultByteCount) { sum, blob in
            counted[blob.0, default: []].insert(blob.1).inserted ? sum + blob.1.byteCount : sum
        }
    }

    private var resultByteCount: Int { tasks.values.reduce(0) { $0 + $1.resultByteCount } }

    // MARK: running

    /// Fetches the inputs of queued tasks, one blob at a time from each client, and starts the
    /// tasks that have theirs.
    private mutating func advance(at now: Instant, _ out: inout TaskOutput) {
        let queued = zip(tasks.keys, tasks.values).filter(\.1.isQueued)
            .sorted { $0.1.sequence < $1.1.sequence }
        var fetching = Set(queued.filter { $0.1.download != nil }.map(\.0.client))
        var ready: [(token: TaskToken, party: Party, bundle: TaskBundle)] = []
        for (token, task) in queued {
            let blobs = task.description.inputs.map { input(matching: $0, of: token.client) }
            guard let missing = blobs.firstIndex(of: nil) else {
                let bundle = TaskBundle(task.description, inputs: blobs.compactMap { $0 })
                if !yields(token.client) {
                    ready.append((token, task.party, bundle))
                }
                continue
            }
            guard fetching.insert(token.client).inserted else { continue }
            let reference = task.description.inputs[missing]
            tasks.update(token) {
                $0.download = InputDownload(reference, for: token, at: now, &out)
            }
        }
        cores.count(at: now)
        if resultByteCount >= Limits.heldBlobByteCount { ready = [] }
        for token in cores.fill(slotCount, from: ready, &out) {
            tasks.update(token) { $0.phase = .running }
        }
    }

    private func input(matching reference: BlobReference, of client: NodeID) -> Blob? {
        inputs.first { $0.client == client && $0.blob.reference == reference }?.blob
    }

    mutating func end(
        _ token: TaskToken, _ ending: TaskEnding, at now: Instant, _ out: inout TaskOutput
    ) {
        cores.count(at: now)
        cores.remove(token)
        defer { advance(at: now, &out) }
        guard let task = tasks[token], task.isRunning else { return }
        switch ending {
        case .finished(let result, let work):
            let receipt = TaskReceipt(of: task.description, result: result.reference, keys: keys)
            tasks.update(token) { $0.phase = .finished(receipt, BlobUpload([result])) }
            out.counters.run += 1
            if token.client != keys.id { out.emit(.worked(work, client: token.client)) }
            out.send(.taskDone(ticket: token.ticket, receipt), to: token.client)
        case .stopped: drop(token, status: .refused(.busy), &out)
        case .gaveUp(let reason):
            out.counters.gaveUp += 1
            drop(token, status: .gaveUp(reason), &out)
        }
    }

    /// Forgets a task, stops it if it is running, and optionally tells its client.
    private mutating func drop(
        _ token: TaskToken, status: TaskMessage.Status?, _ out: inout TaskOutput
    ) {
        guard tasks.remove(token) != nil else { return }
        if cores.contains(token) {
            out.counters.stopped += 1
            out.emit(.work(.stop(token)))
        }
        if let status { out.send(.taskStatus(ticket: token.ticket, status), to: token.client) }
    }

    // MARK: the client's requests

    mutating func renew(_ token: TaskToken, at now: Instant, _ out: inout TaskOutput) {
        tasks.update(token) { $0.expiresAt = now + TaskSettings.leaseTime }
        let reply: TaskMessage =
            switch tasks[token]?.phase {
            case .finished(let receipt, _): .taskDone(ticket: token.ticket, receipt)
            case .queued, .running: .taskStatus(ticket: token.ticket, .held)
            case nil: .taskStatus(ticket: token.ticket, .refused(.notAsked))
            }
        out.send(reply, to: token.client)
    }

    mutating func close(_ token: TaskToken, at now: Instant, _ out: inout TaskOutput) {
        guard tasks.contains(token) else { return }
        drop(token, status: nil, &out)
        advance(at: now, &out)
    }

    // MARK: blobs

    /// The result that this worker holds for a task.
    func result(of token: TaskToken, _ digest: Digest) -> Blob? {
        if case .finished(_, let upload) = tasks[token]?.phase { upload.blob(digest) } else { nil }
    }

    /// Answers a request for a part of a result, or of an input that a client lets a peer have.
    mutating func sendPart(
        of digest: Digest, offset: Int, ticket: UInt64, to peer: TaskPeer, at now: Instant,
        _ out: inout TaskOutput
    ) {
        let token = TaskToken(client: peer.party.peer, ticket: ticket)
        guard let task = tasks[token], case .finished(let receipt, var upload) = task.phase,
            receipt.result.digest == digest
        else {
            guard peer.mayGetInputs, slotCount > 0 else { return }
            forwarder.ask(.init(peer: token.client, ticket: ticket, digest: digest), offset: offset)
            return forward(at: now, &out)
        }
        guard let part = upload.part(of: digest, offset: offset, ticket: ticket) else { return }
        tasks.update(token) { $0.phase = .finished(receipt, upload) }
        forwarder.credit(
            task.party, byteCount: min(receipt.result.byteCount - offset, Limits.blobPartByteCount))
        out.send(part, to: token.client)
    }

    /// Handles a client's permission to send one of its inputs to a peer.
    mutating func share(
        _ transfer: BlobForwarder.Transfer, for client: Party, at now: Instant,
        _ out: inout TaskOutput
    ) {
        let references =
            inputs.filter { $0.client == client.peer }.map(\.blob.reference)
            + tasks.values.filter { $0.party.peer == client.peer }
            .compactMap(\.download?.transfer.reference)
        guard let reference = references.first(where: { $0.digest == transfer.digest }) else {
            return
        }
        forwarder.grant(transfer, of: reference, by: client)
        forward(at: now, &out)
    }

    private mutating func forward(at now: Instant, _ out: inout TaskOutput) {
        forwarder.forward(at: now, &out) { [inputs, tasks] client, reference in
            inputs.first { $0.client == client && $0.blob.reference == reference }?.blob.bytes
                ?? tasks.values.first {
                    $0.party.peer == client && $0.download?.transfer.reference == reference
                }?.download?.transfer.bytes
        }
    }

    /// Handles a client's word on where to get an input.
    mutating func direct(
        _ token: TaskToken, _ digest: Digest, window: Int, to referral: BlobReferral?,
        _ out: inout TaskOutput
    ) {
        tasks.update(token) { $0.download?.direct(digest, window: window, to: referral, &out) }
    }

    mutating func takeInput(
        _ part: [UInt8], of digest: Digest, offset: Int, ticket: UInt64, from peer: NodeID,
        at now: Instant, _ out: inout TaskOutput
    ) {
        for token in tasks.keys where token.ticket == ticket {
            var progress: BlobDownload.Progress?
            tasks.update(token) {
                progress = $0.download?.take(
                    part, of: digest, offset: offset, from: peer, at: now, &out)
            }
            if let progress { advanceInput(progress, of: token, at: now, &out) }
        }
    }

    mutating func advanceInput(
        _ progress: BlobDownload.Progress, of token: TaskToken, at now: Instant,
        _ out: inout TaskOutput
    ) {
        guard let program = tasks[token]?.description.program else { return }
        switch progress {
        case .ignored: return
        case .advanced: return forward(at: now, &out)
        case .failed: drop(token, status: .gaveUp("an input does not match its hash"), &out)
        case .complete(let blob):
            tasks.update(token) { $0.download = nil }
            inputs.append(Input(client: token.client, program: program, blob: blob, usedAt: now))
        }
        forward(at: now, &out)
        advance(at: now, &out)
    }

    // MARK: the node's orders

    /// Pauses or resumes other nodes' tasks, so that interactive requests get the cores.
    mutating func setPaused(_ isPaused: Bool, at now: Instant, _ out: inout TaskOutput) {
        pausedSince = isPaused ? pausedSince ?? now : nil
        if isWorkingForOthers { out.emit(.work(.setPaused(isPaused, except: keys.id))) }
        advance(at: now, &out)
    }

    /// Hands back the unfinished tasks of some clients. Finished ones can still be collected.
    mutating func dismiss(where isUnwanted: (NodeID) -> Bool, _ out: inout TaskOutput) {
        for (token, task) in zip(tasks.keys, tasks.values)
        where token.client != keys.id && (task.isQueued || task.isRunning) {
            if isUnwanted(token.client) { drop(token, status: .refused(.busy), &out) }
        }
        forwarder.revoke(where: isUnwanted)
    }

    /// Drops a lost peer's tasks, and fetches from their clients the inputs that it was sending.
    mutating func peerLost(_ client: NodeID, at now: Instant, _ out: inout TaskOutput) {
        for token in tasks.keys { tasks.update(token) { $0.download?.abandon(client, &out) } }
        grants.removeAll { $0.client == client }
        guard clients.contains(client) else { return inputs.removeAll { $0.client == client } }
        inputs.removeAll { $0.client == client }
        for token in tasks.keys where token.client == client { drop(token, status: nil, &out) }
        advance(at: now, &out)
    }

    mutating func fire(at now: Instant, _ out: inout TaskOutput) {
        for token in tasks.keys {
            // A node's own jobs end with its process, so they need no lease.
            if tasks[token]?.expiresAt ?? .never <= now, token.client != keys.id {
                drop(token, status: nil, &out)
            }
            if tasks[token]?.download?.transfer.isStalled(at: now) == true {
                drop(token, status: .refused(.busy), &out)
            }
        }
        if let pausedSince, now.since(pausedSince) >= TaskSettings.pauseTime {
            dismiss(where: { _ in true }, &out)
        }
        for index in inputs.indices where isNeeded(inputs[index]) { inputs[index].usedAt = now }
        inputs.removeAll { now.since($0.usedAt) >= TaskSettings.leaseTime }
        forward(at: now, &out)
        advance(at: now, &out)
        nextDeadline = tasks.isEmpty && inputs.isEmpty ? .never : now + TaskSettings.renewalInterval
    }
}
