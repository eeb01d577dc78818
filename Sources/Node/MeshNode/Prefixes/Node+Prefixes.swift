internal import Circle
internal import Identity
public import Pipelines
public import Primitives
internal import Sessions
internal import Tasks
internal import Wire

/// The lasting prefix cache: who may use cache tags, and how blocks move between computers.
extension Node {
    // MARK: driver interface, as a client

    /// Whether a request whose chain has just opened or rewound may use cache tags. A chain that is
    /// being verified may not, because nobody could check what its stages restore.
    public func canRestorePrefix(of id: RequestID) -> Bool {
        router[id]?.load.customer == .owner && !verifier.isChecking(id)
            && pipelines.client.canRestorePrefix(of: id)
            && pipelines.client.chain(of: id).allSatisfy { sharesCaches(with: $0.node) }
    }

    /// Has the stages restore what they can of a sequence. Emits `prefixRestored`.
    public mutating func restorePrefix(
        of id: RequestID, tags: [UInt64], at now: Instant, into outbox: inout Outbox
    ) {
        pipelines.client.restorePrefix(of: id, tags: tags, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// Names the positions that a request has computed since, so that its stages keep them too.
    public mutating func tag(
        _ id: RequestID, with tags: [UInt64], at now: Instant, into outbox: inout Outbox
    ) {
        let allowed = pipelines.client.chain(of: id).map(\.node).filter { sharesCaches(with: $0) }
        pipelines.client.tag(id, with: tags, on: allowed.contains, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// Erases the prefix caches here and on the household's running nodes, which it returns. Each
    /// confirms with a `cachesErased` event.
    @discardableResult
    public mutating func eraseCaches(at now: Instant, into outbox: inout Outbox) -> [NodeID] {
        let peers = cachePeers(at: now)
        for peer in peers + [id] { outgoing.send(BlockMessage.eraseBlocks(0).encoded, to: peer) }
        settle(at: now, into: &outbox)
        return peers
    }

    // MARK: driver interface, as a stage

    /// Completes a `BlockWork.answer`.
    public mutating func reply(
        _ message: BlockMessage, to peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        outgoing.send(message.encoded, to: peer, priority: .activation)
        settle(at: now, into: &outbox)
    }

    /// Copies files from other computers once this node is idle, so that it can do without them.
    public mutating func copyBlocks(_ names: [Digest], at now: Instant, into outbox: inout Outbox) {
        blockFetcher.copy(names, from: blockSources(at: now))
        settle(at: now, into: &outbox)
    }

    // MARK: peers

    /// Whether a peer's requests may reach this node's disk, and this node's requests the peer's.
    func sharesCaches(with peer: NodeID) -> Bool {
        guard settings.restoresPrefixes, !isCurated else { return false }
        return peer == id
            || !authority.isManaged && circle.contains(peer)
                && (settings.circle.isHome || isOnThisComputer(peer))
    }

    private func cachePeers(at now: Instant) -> [NodeID] {
        let states = knownStates.filter {
            $0.state.id != id && $0.state.presence != .leaving && !isSuspected($0.record, at: now)
                && $0.record.capabilities.contains(.restoresPrefixes)
                && sharesCaches(with: $0.state.id)
        }
        return states.prefix(Limits.inventoryNodeCount).map(\.state.id)
    }

    private func blockSources(at now: Instant) -> [NodeID] {
        cachePeers(at: now).filter { !record.isMetered && knownRecord(of: $0)?.isMetered == false }
    }

    mutating func fetch(_ missing: MissingBlocks, for request: RequestID, at now: Instant) {
        let peers = blockSources(at: now)
        apply(blockFetcher.begin(missing, for: request, from: peers, at: now, into: &outgoing))
    }

    mutating func receiveBlockMessage(_ bytes: [UInt8], from peer: NodeID, at now: Instant) {
        guard sharesCaches(with: peer), let message = try? BlockMessage(decoding: bytes) else {
            return
        }
        if case .eraseBlocks = message {
            blockFetcher.cancelCopies()
            tasks.backlogs.removeAll(at: now)
        }
        switch message {
        case .askBlocks, .askBlock, .eraseBlocks: emit(.blocks(.answer(message, from: peer)))
        case .blocksHeld(0, []): emit(event: .cachesErased(by: peer))
        case .blocksHeld, .blockPart:
            apply(blockFetcher.receive(message, from: peer, at: now, into: &outgoing))
        }
    }

    mutating func apply(_ events: [BlockFetcher.Event]) {
        for event in events { emit(.blocks(.fetched(event))) }
    }
}
