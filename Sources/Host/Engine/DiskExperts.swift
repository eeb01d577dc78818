import Platform
import Primitives
import Synchronization
import Tensors
import Transformers

/// Keeps the most used experts of one layer in memory, and reads the others from the layer's file
/// as soon as the router has chosen them.
final class DiskExperts: ExpertStore {
    /// The threads that read for all layers. An SSD reaches its full speed only with several
    /// requests in flight.
    private static let readers = (0..<8).compactMap { _ in try? WorkerThread(name: "bored-experts")
    }

    private let file: MappedFile
    /// The whole pages of the file that hold each expert.
    private let pages: [Range<Int>]
    private let memory: WeightBytes
    /// The offset of the first slot, which is aligned to a page, and the size of each.
    private let start: Int
    private let slotByteCount: Int
    private let slots: Mutex<ExpertSlots>
    private let readCount = Atomic(0)
    private let arrival = Wakeup()

    /// Sets aside slots for a layer's experts, so that the layer takes `byteCount` of memory in
    /// all. Returns nil if it has no experts, or if it is not a mapped file.
    init?(_ weights: LayerWeights, piece: WeightBytes, byteCount: Int) {
        let (ranges, page) = (weights.expertByteRanges, MappedFile.pageByteCount)
        guard let file = piece.owner as? MappedFile, let first = ranges.first,
            let last = ranges.last
        else { return nil }
        self.file = file
        pages = ranges.map {
            $0.lowerBound / page * page..<($0.upperBound + page - 1) / page * page
        }
        slotByteCount = pages.map(\.count).max() ?? page
        let others = piece.byteCount - (last.upperBound - first.lowerBound)
        let count = min(ranges.count, max(1, (byteCount - others - page) / slotByteCount))
        memory = WeightBytes(reusedByteCount: count * slotByteCount + page)
        start = unsafe -Int(bitPattern: memory.reusedBase) & (page - 1)
        slots = Mutex(ExpertSlots(expertCount: ranges.count, slotCount: count))
        file.prefetch(0..<first.lowerBound)
        file.prefetch(last.upperBound..<piece.byteCount)
    }

    func expect(_ tokenCount: (Int) -> Int) {
        slots.withLock { $0.expect(tokenCount) }
        startReads()
    }

    func wait(from first: Int) -> Int {
        slots.withLock { $0.release(below: first) }
        var end = first
        arrival.wait {
            startReads()
            end = slots.withLock { $0.firstMissing(from: first) }
            return end > first
        }
        return end
    }

    func locate(_ matrix: PanelMatrix, of expert: Int) -> PanelMatrix {
        guard let slot = slots.withLock({ $0.slot(of: expert) }) else {
            preconditionFailure("an expert is used only after `wait` has reported it")
        }
        return matrix.moved(to: memory, by: start + slot * slotByteCount - pages[expert].lowerBound)
    }

    private func startReads() {
        while let (expert, slot) = slots.withLock({ $0.nextRead() }) {
            let read: WorkerThread.Job = { [self] in
                // The slot is inside the memory, and nothing reads it until it is reported.
                unsafe file.copy(
                    pages[expert], to: memory.reusedBase + start + slot * slotByteCount)
                slots.withLock { $0.finishRead(of: expert) }
                arrival.signal()
            }
            let (readers, turn) = (Self.readers, readCount.add(1, ordering: .relaxed).oldValue)
            if readers.isEmpty || !readers[turn % readers.count].submit(read) { read() }
        }
    }
}
