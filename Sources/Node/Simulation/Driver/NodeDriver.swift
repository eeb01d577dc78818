internal import Circle
internal import Groups
package import MeshNode
internal import Pieces
package import Pipelines
internal import Policies
package import Primitives
package import Tasks
internal import Trust
package import Wire

/// Performs the effects of nodes in virtual time, for the simulator and for tests.
///
/// A conforming type supplies the network, and the work that takes time: loading, downloading and
/// computing. Everything else is answered at once.
package protocol NodeDriver: AnyObject {
    associatedtype Computer

    func state(of computer: Computer) -> DriverState
    /// Gives a running node an input, and leaves its effects queued.
    func call(_ computer: Computer, _ input: (inout Node, Instant, inout Outbox) -> Void)
    /// Is called with each effect before it is performed, and so receives the node's events.
    func observe(_ effect: NodeEffect, on computer: Computer)
    /// Starts loading layers, and later calls `finish`.
    func start(_ load: DriverState.Load, on computer: Computer)
    /// Finishes a download, and later calls `Node.pieceStored`.
    func complete(_ piece: PieceEntry, index: Int, of model: Digest, on computer: Computer)
    func start(_ work: StageWork, on computer: Computer)
    func start(_ work: TaskWork, on computer: Computer)
    func report(violation: String, on computer: Computer)
}

extension NodeDriver {
    /// Performs all of a node's queued effects, and then checks what it has loaded.
    package func performEffects(on computer: Computer) {
        var hadEffects = false
        while let effect = nextEffect(on: computer) {
            hadEffects = true
            observe(effect, on: computer)
            perform(effect, on: computer)
        }
        var violation: String?
        call(computer) { node, now, _ in
            violation = state(of: computer).check(&node, hadEffects: hadEffects, at: now)
        }
        if let violation { report(violation: violation, on: computer) }
    }

    /// Ends a load, unless a later one or an `unload` has replaced it. A nil time means failure.
    package func finish(_ load: DriverState.Load, layerMicroseconds: Int?, on computer: Computer) {
        guard state(of: computer).end(load, isLoaded: layerMicroseconds != nil) else { return }
        call(computer) {
            $0.layersLoaded(
                model: load.model, layers: load.layers, layerMicroseconds: layerMicroseconds,
                at: $1, into: &$2)
        }
    }

    private func nextEffect(on computer: Computer) -> NodeEffect? {
        var effect: NodeEffect?
        call(computer) { node, _, _ in effect = node.nextEffect() }
        return effect
    }

    private func perform(_ effect: NodeEffect, on computer: Computer) {
        let state = state(of: computer)
        let store = state.store
        func answer(_ input: (inout Node, Instant, inout Outbox) -> Void) { call(computer, input) }
        switch effect {
        case .storeManifest(let signed): add(signed, on: computer)
        case .readChunk(let token, let piece, let index):
            answer { $0.chunkRead(token, bytes: store.chunk(index, of: piece), at: $1, into: &$2) }
        case .readChunkList(let token, let piece):
            answer { $0.chunkListRead(token, digests: store.digests(of: piece), at: $1, into: &$2) }
        case .storeChunkList(let piece, let digests): store.begin(piece, digests: digests)
        case .storeChunk(let piece, let index, let bytes): store.write(bytes, at: index, of: piece)
        case .completePiece(let model, let index, let piece):
            complete(piece, index: index, of: model, on: computer)
        case .removePiece(let piece), .discardDeposit(let piece): store.remove(piece)
        case .checkDeposit(let piece):
            answer { $0.depositChecked(piece, isComplete: store.finish(piece), at: $1, into: &$2) }
        case .deleteModel(let model): store.delete(model)
        case .findStoredModel(let query):
            answer { $0.answer(query, with: store.find(query.wanted), at: $1, into: &$2) }
        case .findOwnerModel(let model, let layers): findForOwner(layers, of: model, on: computer)
        case .policy(.findManifest(let model)):
            guard let found = store.find(.digest(model)) else { return }
            answer { $0.manifestFound(found.manifest, at: $1, into: &$2) }
        case .policy(.keep(let history)): state.saved.policies = history.all
        case .policy(.limit(let rules)): state.fleetByteLimit = rules.memoryByteLimit ?? .max
        case .keepSharedModels(let models): state.saved.models = models
        case .keepBacklogs(let bytes): state.saved.backlogs = bytes
        case .keepInventories(let table): state.saved.inventories = table
        case .event(.keepSeeds(let records)): state.saved.seeds = records
        case .setPause(let isPaused):
            answer { $0.setPresence(isPaused ? .paused : .idle, at: $1, into: &$2) }
        case .readVouchers(let position, let peer):
            let page = VoucherPage(after: position, status: .last)
            answer { $0.vouchersRead(page, for: peer, at: $1, into: &$2) }
        case .load(let model, let layers):
            var load: DriverState.Load?
            answer { node, _, _ in load = state.beginLoad(layers, of: model, by: &node) }
            if let load { start(load, on: computer) }
        case .unload(let model): state.unload(model)
        case .stage(let work): start(work, on: computer)
        case .task(let work): start(work, on: computer)
        case .blocks(.answer(let message, let peer)):
            guard let reply = message.replyOfEmptyCache else { return }
            answer { $0.reply(reply, to: peer, at: $1, into: &$2) }
        // A simulated computer has no socket for tensor parallelism, so it neither leads nor helps.
        case .group(.help(_, let link)):
            answer { $0.helpPrepared(link: link.number, port: nil, at: $1, into: &$2) }
        case .group(.lead), .group(.stopHelping): break
        case .keepConviction(let conviction, let evidence):
            keep(conviction, evidence: evidence, on: computer)
        case .readProof(let request):
            let proof = state.saved.evidence[request.node] ?? []
            let part = Array(proof.dropFirst(request.offset).prefix(Limits.proofPartByteCount))
            answer { $0.proofRead(request, byteCount: proof.count, bytes: part, at: $1, into: &$2) }
        // No simulated restart reads these.
        case .keepReputation, .keepCertificate, .keepRevocations, .keepMembers, .blocks(.fetched),
            .event:
            break
        }
    }

    private func keep(_ conviction: Conviction, evidence: [UInt8]?, on computer: Computer) {
        guard let evidence else { return }
        var verdict = conviction
        if conviction.status == .accused {
            guard let isGuilty = state(of: computer).audit(evidence, conviction.node) else {
                return
            }
            verdict.status = isGuilty ? .proven : .refuted
            call(computer) { node, now, _ in node.add(verdict, at: now) }
        }
        if verdict.status == .proven { state(of: computer).saved.evidence[verdict.node] = evidence }
    }

    private func add(_ signed: SignedManifest, on computer: Computer) {
        let model = signed.manifest.digest
        guard let stored = state(of: computer).store.add(signed) else { return }
        call(computer) {
            $0.manifestStored(
                model, pieces: stored.pieces, isKept: stored.isKept, at: $1, into: &$2)
        }
    }

    private func findForOwner(_ layers: LayerRange, of model: Digest, on computer: Computer) {
        let state = state(of: computer)
        let found = state.store.find(.digest(model))
        let isStored = layers.range.allSatisfy {
            found?.pieces.dropFirst($0 + 1).first == .complete
        }
        call(computer) { node, now, outbox in
            if !node.ownState.lists(model) { state.privateModels.append(model) }
            node.ownerModelFound(
                isStored ? found?.manifest : nil, of: model, layers: layers, at: now, into: &outbox)
        }
    }
}

extension BlockMessage {
    /// What a computer with an empty disk cache replies, or nil if the message is itself a reply.
    fileprivate var replyOfEmptyCache: BlockMessage? {
        switch self {
        case .askBlocks(let number, let names): .blocksHeld(number, names.map { _ in false })
        case .askBlock(let number, let name, _): .blockPart(number, name: name, bytes: [])
        case .eraseBlocks(let number): .blocksHeld(number, [])
        case .blocksHeld, .blockPart: nil
        }
    }
}
