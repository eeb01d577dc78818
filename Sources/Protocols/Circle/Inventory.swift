public import Primitives

/// What a node tells its circle about its model store. See "Inventories" in Protocol.md.
public struct Inventory: Hashable, Sendable {
    public var node: NodeID
    public var name = ""
    /// When the node took stock, in Unix seconds by its own clock.
    public var takenAt: UInt64 = 0
    /// When the node was last known to run, in Unix seconds by the clock of whoever reports this.
    public var seenAt: UInt64 = 0
    public var freeByteCount: UInt64 = 0
    public var isWritable = true
    /// Whether members may pause and resume the node.
    public var isPausable = false
    /// Whether the node has left its household or was revoked. Its copies are then only those that
    /// the other computers can't replace.
    public var hasDeparted = false
    public var copies: [ModelCopy] = []
    /// How to wake the computer, and the memory that it then offers. Nil unless its owner allows
    /// that. Only peers with the capability `wakeOnLAN` can read an inventory that has it.
    public var wakeTarget: WakeTarget?
    public var wakeMemoryMebibytes: UInt64 = 0

    public init(of node: NodeID) { self.node = node }

    public func copy(of model: Digest) -> ModelCopy? { copies.first { $0.model == model } }

    init(from reader: inout ByteReader) throws(WireError) {
        node = try reader.read32(NodeID.self)
        name = try reader.readString(limit: Limits.nodeNameByteCount)
        guard name.isPlain else { throw .invalid }
        (takenAt, seenAt) = (try reader.readAmount(), try reader.readAmount())
        freeByteCount = try reader.readAmount()
        let flags = try reader.readBits(4)
        (isWritable, isPausable, hasDeparted) = (flags[0], flags[1], flags[2])
        for _ in 0..<(try reader.readCount(limit: Limits.inventoryModelCount)) {
            copies.append(try ModelCopy(from: &reader))
        }
        guard flags[3] else { return }
        wakeTarget = try WakeTarget(from: &reader)
        wakeMemoryMebibytes = try reader.readAmount()
    }

    func write(into writer: inout ByteWriter) {
        writer.write(node)
        writer.writeString(name)
        for amount in [takenAt, seenAt, freeByteCount] { writer.writeAmount(amount) }
        writer.writeBits([isWritable, isPausable, hasDeparted, wakeTarget != nil])
        writer.writeVarint(copies.count)
        for copy in copies { copy.write(into: &writer) }
        guard let wakeTarget else { return }
        wakeTarget.write(into: &writer)
        writer.writeAmount(wakeMemoryMebibytes)
    }
}

/// A model of which a node stores the manifest, and any number of pieces.
public struct ModelCopy: Hashable, Sendable {
    /// What a model is used for.
    public enum Kind: UInt8, Sendable, CaseIterable { case chat, embedding, reranker, drafter }

    public var model: Digest
    public var name: String
    /// The repository from which the node downloaded the model, or empty.
    public var origin = ""
    public var kind = Kind.chat
    public var acceptsImages = false
    /// Whether the model was imported on this node, and not copied from a peer.
    public var isImported = false
    /// Whether the name now means another import of the same weights.
    public var isSuperseded = false
    public var isDeletable = false
    /// When the manifest was stored, in Unix milliseconds. It tells this copy from a later one.
    public var stamp: UInt64 = 0
    public var contextLength: UInt64 = 0
    public var byteCount: UInt64 = 0
    /// The size of all layers together, which is the memory that nodes need for the model.
    public var layersByteCount: UInt64 = 0
    public var storedByteCount: UInt64 = 0
    /// The size of the layers that the node is downloading, and how much of that it has.
    public var wantedByteCount: UInt64 = 0
    public var fetchedByteCount: UInt64 = 0
    /// The time per loaded layer and token, or 0 if none is loaded.
    public var layerMicroseconds: UInt64 = 0
    /// Whether the node stores the embedding and output head, and then each layer.
    public var hasPiece: [Bool]

    public var layerCount: Int { hasPiece.count - 1 }
    public var isWhole: Bool { !hasPiece.contains(false) }

    public init(of model: Digest, name: String, hasPiece: [Bool]) {
        (self.model, self.name, self.hasPiece) = (model, name, hasPiece)
    }

    /// Whether the model would be lost with this copy: it has a piece that the other copies lack,
    /// and they have no other version of it.
    public func isIrreplaceable(by others: [ModelCopy]) -> Bool {
        func pieces(of model: Digest) -> Set<Int> {
            Set(
                others.filter { $0.model == model }.flatMap { copy in
                    copy.hasPiece.indices.filter { copy.hasPiece[$0] }
                })
        }
        let kept = pieces(of: model)
        return !isSuperseded && hasPiece.indices.contains { hasPiece[$0] && !kept.contains($0) }
            && !others.contains { $0.name == name && pieces(of: $0.model).count > $0.layerCount }
    }

    /// Whether these copies together have every piece of the model. If not, it is a leftover.
    public func isComplete(among copies: [ModelCopy]) -> Bool {
        let own = copies.filter { $0.model == model }
        return hasPiece.indices.allSatisfy { index in
            own.contains { $0.hasPiece.indices.contains(index) && $0.hasPiece[index] }
        }
    }

    /// The numbers in the order of their encoding.
    private static var amounts: [WritableKeyPath<ModelCopy, UInt64>] {
        [
            \.stamp, \.contextLength, \.byteCount, \.layersByteCount, \.storedByteCount,
            \.wantedByteCount, \.fetchedByteCount, \.layerMicroseconds,
        ]
    }

    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        model = try reader.read32(Digest.self)
        name = try reader.readString(limit: Limits.modelNameByteCount)
        origin = try reader.readString(limit: Limits.modelOriginByteCount)
        hasPiece = try reader.readBits(try reader.readCount(limit: Limits.layerCount) + 1)
        guard name.isPlain, origin.isPlain, layerCount > 0,
            let kind = Kind(rawValue: try reader.readUInt8())
        else {
            throw .invalid
        }
        self.kind = kind
        let flags = try reader.readBits(4)
        (acceptsImages, isImported) = (flags[0], flags[1])
        (isSuperseded, isDeletable) = (flags[2], flags[3])
        for amount in Self.amounts { self[keyPath: amount] = try reader.readAmount() }
    }

    fileprivate func write(into writer: inout ByteWriter) {
        writer.write(model)
        writer.writeString(name)
        writer.writeString(origin)
        writer.writeVarint(layerCount)
        writer.writeBits(hasPiece)
        writer.write(kind.rawValue)
        writer.writeBits([acceptsImages, isImported, isSuperseded, isDeletable])
        for amount in Self.amounts { writer.writeAmount(self[keyPath: amount]) }
    }
}

/// A request that one node delete its copy of a model.
public struct Deletion: Hashable, Sendable {
    public var node: NodeID
    public var model: Digest
    /// The stamp of the copy, so that a late request spares a later download; 0 for any copy.
    public var stamp: UInt64

    public init(of model: Digest, on node: NodeID, stamp: UInt64 = 0) {
        (self.node, self.model, self.stamp) = (node, model, stamp)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        (node, model) = (try reader.read32(NodeID.self), try reader.read32(Digest.self))
        stamp = try reader.readAmount()
    }

    func write(into writer: inout ByteWriter) {
        writer.write(node)
        writer.write(model)
        writer.writeAmount(stamp)
    }
}
