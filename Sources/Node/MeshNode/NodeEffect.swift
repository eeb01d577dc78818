public import Circle
public import Groups
public import Identity
public import Pieces
public import Pipelines
public import Primitives
public import Tasks
public import Trust
public import Wire

/// A command from a sans-I/O node to its driver, such as reading from disk or running layers. The
/// runtime and the simulator each perform these commands in their own way.
public enum NodeEffect: Sendable {
    // Disk.

    /// Store a model's manifest on disk, then call `Node.manifestStored`.
    case storeManifest(SignedManifest)
    case readChunk(ReadToken, PieceEntry, index: Int)
    case readChunkList(ReadToken, PieceEntry)
    case storeChunkList(PieceEntry, [Digest])
    /// Write a downloaded chunk of a model piece to disk. It has been verified against the piece's
    /// chunk hashes.
    case storeChunk(PieceEntry, index: Int, bytes: [UInt8])
    /// All chunks of a piece have been delivered. Finalize it, then call `Node.pieceStored`.
    case completePiece(model: Digest, pieceIndex: Int, PieceEntry)
    /// Delete a model piece from disk that this node doesn't use and that peers hold.
    case removePiece(PieceEntry)
    /// Persist the peers' reputation for later runs.
    case keepReputation(Reputation)
    /// Persist the convictions, of which this one has changed, and any evidence for it. If the node
    /// is only accused, recompute the evidence, then call `Node.add` with the verdict.
    case keepConviction(Conviction, evidence: [UInt8]?)
    /// Read a part of the evidence against a node, then call `Node.proofRead`.
    case readProof(VerdictExchange.ProofRequest)
    /// Persist the tasks that the node keeps for batches, for `Node.restoreBacklogs`. They hold
    /// prompts. No bytes mean that there are none.
    case keepBacklogs([UInt8])
    /// Persist this member's renewed fleet certificate.
    case keepCertificate(Certificate)
    case keepRevocations(Revocations)
    case keepMembers(MemberList)
    case policy(PolicyEffect)
    /// Persist the list of models that the node has on behalf of its circle.
    case keepSharedModels(SharedModels)
    case keepInventories(InventoryTable)
    /// Remove a model from the store, with the pieces that no other model uses.
    case deleteModel(Digest)
    /// Pause or resume the node as its owner would, then call `Node.setPresence`.
    case setPause(Bool)
    /// Look for a model in the store, then call `Node.answer(_:with:)`.
    case findStoredModel(StoredModelQuery)
    /// Look for layers in the store, then call `Node.ownerModelFound`.
    case findOwnerModel(Digest, LayerRange)
    /// Check whether a piece without a manifest is complete on disk, then call
    /// `Node.depositChecked`.
    case checkDeposit(PieceEntry)
    /// Delete a piece that was stored for an import, unless a stored model uses it.
    case discardDeposit(PieceEntry)
    /// Read a page of vouchers from the ledger for a collector, then call `Node.vouchersRead`.
    case readVouchers(after: VoucherPosition, for: NodeID)
    case blocks(BlockWork)

    // Computation.

    /// Load layers, replacing any loaded layers of the model, then call `Node.layersLoaded`.
    case load(model: Digest, layers: LayerRange)
    case unload(model: Digest)

    /// Do this node's work as a stage of a request, such as opening a KV cache or computing a step,
    /// then call `Node.finish`.
    case stage(StageWork)

    /// Do this node's work on tasks, then call `Node.answerInquiry` or `Node.taskEnded`.
    case task(TaskWork)

    /// Share matmuls with other computers, then call `Node.groupOpened` or `Node.helpPrepared`.
    case group(GroupWork)

    // Results.

    /// Pass a result or a log entry on to the program that runs the node. These events share the
    /// queue of the I/O commands, so that the order of both is kept.
    case event(NodeEvent)
}
