import Identity
import Platform
import Primitives
import Synchronization
import Transformers
import Wire

/// A pipeline of threads that produces a model's pieces in order, one block at a time. While one
/// block is written to disk, others are hashed and the next is converted. Blocks go to the hashing
/// threads round-robin; each has one block in progress and at most one queued on either side.
final class PieceMaker: Sendable {
    /// One block of a model piece on its way through the import pipeline. Only a piece's last block
    /// may be partly filled.
    struct Part: Sendable {
        let block: Block
        let byteCount: Int
        let isLast: Bool
        /// The hashes of the chunks in this block of a model piece; empty until a hashing thread
        /// has computed them.
        var chunkDigests: [Digest] = []

        fileprivate var hashed: Part {
            var part = self
            part.chunkDigests = block.withBytes(byteCount) { PieceEntry.chunkDigests(of: $0) }
            return part
        }
    }

    /// The input and output channels of one thread that hashes blocks during a model import.
    private struct Lane: Sendable {
        let made = SingleSlotChannel<Result<Part, ModelError>>()
        let hashed = SingleSlotChannel<Result<Part, ModelError>>()

        func serve() {
            while let part = made.take()?.map(\.hashed), hashed.waitForRoom() {
                hashed.put(part)
            }
        }

        func close() {
            made.close()
            hashed.close()
        }
    }

    private let lanes: [Lane]
    private let pool = BlockPool()
    private let threads: [PlainThread]
    private let takenCount = Atomic(0)

    /// Starts the threads that convert and hash some of a model's pieces for an import.
    init(_ builder: any PieceSource, pieces: [Int]) throws(SystemError) {
        let (lanes, pool) = ((0..<Limits.importHashThreadCount).map { _ in Lane() }, pool)
        var threads: [PlainThread] = []
        do throws(SystemError) {
            for lane in lanes { threads.append(try PlainThread(name: "bored-hashes", lane.serve)) }
            let line = BlockFiller(lanes: lanes.map(\.made), pool: pool)
            threads.append(
                try PlainThread(name: "bored-pieces") {
                    var line = line
                    line.make(pieces, with: builder)
                })
        } catch {
            for lane in lanes { lane.close() }
            for thread in threads { thread.join() }
            throw error
        }
        self.lanes = lanes
        self.threads = threads
    }

    /// Waits for the next converted and hashed block of a model import. Throws if the model has
    /// values that a piece cannot represent. Must be called from one thread, at most once per
    /// block, and not after an error or `finish`.
    func next() throws(ModelError) -> Part {
        let (turn, _) = takenCount.wrappingAdd(1, ordering: .relaxed)
        guard let part = lanes[turn % lanes.count].hashed.take() else {
            preconditionFailure("next() was called after finish()")
        }
        return try part.get()
    }

    /// Returns a block buffer to the model import's pool for reuse, once its contents are written
    /// to disk.
    func reuse(_ block: Block) { pool.put(block) }

    /// Stops the model import's converting and hashing threads and waits for them. Called once.
    func finish() {
        for lane in lanes { lane.close() }
        for thread in threads { thread.join() }
    }
}

/// The state of the thread that converts weights during a model import. It fills fixed-size blocks
/// and hands them to the hashing threads round-robin.
private struct BlockFiller: Sendable {
    private let lanes: [SingleSlotChannel<Result<PieceMaker.Part, ModelError>>]
    private let pool: BlockPool
    private var block: Block?
    private var byteCount = 0
    private var partCount = 0
    /// How many bytes of the model piece being converted are still to come.
    private var leftByteCount = 0
    private var isClosed = false

    init(lanes: [SingleSlotChannel<Result<PieceMaker.Part, ModelError>>], pool: BlockPool) {
        self.lanes = lanes
        self.pool = pool
    }

    mutating func make(_ pieces: [Int], with builder: any PieceSource) {
        for index in pieces where !isClosed {
            leftByteCount = builder.pieceByteCounts[index]
            do throws(ModelError) {
                try builder.build(index) { take($0) }
            } catch {
                send(.failure(error))
                return
            }
        }
    }

    private mutating func take(_ bytes: [UInt8]) {
        var rest = bytes[...]
        while !rest.isEmpty, !isClosed {
            let block = block ?? pool.take()
            self.block = block
            let part = rest.prefix(Block.byteCount - byteCount)
            block.write(part, at: byteCount)
            rest = rest.dropFirst(part.count)
            byteCount += part.count
            leftByteCount -= part.count
            guard byteCount == Block.byteCount || leftByteCount == 0 else { continue }
            send(
                .success(
                    PieceMaker.Part(
                        block: block, byteCount: byteCount, isLast: leftByteCount == 0)))
            self.block = nil
            byteCount = 0
        }
    }

    private mutating func send(_ part: Result<PieceMaker.Part, ModelError>) {
        let lane = lanes[partCount % lanes.count]
        partCount += 1
        guard lane.waitForRoom() else {
            isClosed = true
            return
        }
        lane.put(part)
    }
}

/// A free list of the block buffers that a model import reuses.
private final class BlockPool: Sendable {
    private let free = Mutex<[Block]>([])

    func take() -> Block { free.withLock { $0.popLast() } ?? Block() }
    func put(_ block: Block) { free.withLock { $0.append(block) } }
}

/// A channel of capacity one between two threads: the sender waits for room, the receiver for an
/// element.
final class SingleSlotChannel<Element: Sendable>: Sendable {
    /// The state of a single-slot channel between threads: the pending element and whether the
    /// channel is closed.
    private struct Slot {
        var element: Element?
        var isClosed = false
    }

    private let slot = Mutex(Slot())
    private let changes = EventCount()

    /// Blocks a sending thread until the channel's single slot is empty; returns false if the
    /// channel is closed.
    func waitForRoom() -> Bool {
        while true {
            let seen = changes.value
            let (isFull, isClosed) = slot.withLock { ($0.element != nil, $0.isClosed) }
            if isClosed { return false }
            if !isFull { return true }
            changes.wait(whileAt: seen, spinCount: 0)
        }
    }

    func put(_ element: Element) {
        slot.withLock { $0.element = element }
        changes.advance()
    }

    /// Blocks a receiving thread until the channel has an element, and removes it; nil if the
    /// channel is closed.
    func take() -> Element? {
        while true {
            let seen = changes.value
            let (element, isClosed) = slot.withLock { ($0.element.take(), $0.isClosed) }
            if isClosed { return nil }
            if let element {
                changes.advance()
                return element
            }
            changes.wait(whileAt: seen, spinCount: 0)
        }
    }

    func close() {
        slot.withLock { $0.isClosed = true }
        changes.advance()
    }
}

extension PieceEntry {
    /// Hashes a model piece's bytes, and returns its manifest entry (size and root hash) and the
    /// hash of each chunk.
    static func digests(of bytes: [UInt8]) -> (entry: PieceEntry, digests: [Digest]) {
        let digests = chunkDigests(of: bytes.span)
        let entry = PieceEntry(byteCount: UInt64(bytes.count), root: root(of: digests))
        return (entry, digests)
    }

    /// The chunk digests of a piece, or of a part of it that starts at a chunk boundary.
    static func chunkDigests(of bytes: Span<UInt8>) -> [Digest] {
        stride(from: 0, to: bytes.count, by: Limits.chunkByteCount).map { start in
            let end = min(start + Limits.chunkByteCount, bytes.count)
            return Digest.of(bytes.extracting(start..<end), for: .chunk)
        }
    }
}
