import CDevice
import Platform
import Tensors

/// Tracks the weights and KV caches resident in GPU memory. Each is uploaded on first use and stays
/// as long as its original in host memory lives. Whatever does not fit is left to the CPU.
///
/// Routed experts only get the room that everything else leaves, since a token reads few of them.
struct DeviceMemory {
    /// The key under which the GPU's copy of some weights or of a KV cache is found: the original's
    /// address in host memory.
    private struct Place: Hashable {
        let address: Int
        /// The size in bytes of the weights that a GPU allocation holds; 0 for a KV cache, whose
        /// size changes.
        let byteCount: Int
        var isRouted = false
    }

    /// A GPU memory allocation, with a weak reference to the weights or KV cache in host memory
    /// that it copies.
    private struct Resident {
        let slot: Int
        let byteCount: Int
        weak var owner: (any AnyObject & Sendable)?
    }

    private(set) var byteLimit: Int
    /// The size in bytes of the largest single buffer that the GPU can allocate.
    private let bufferByteLimit: Int
    /// Whether the GPU's memory is separate from the host's, whose pages it then releases.
    private let isSeparate: Bool
    /// The bytes of weights that have no room in host memory. KV caches must leave that much.
    var reliedByteCount = 0
    private(set) var byteCount = 0
    private var weightByteCount = 0
    private var routedByteCount = 0
    /// The size in bytes of the GPU buffer for activations and scratch space (slot 0). Like the
    /// CPU's batch buffers, it does not count toward the memory limit.
    private var workByteCount = 0
    private var residents: [Place: Resident] = [:]
    private var freeSlots: [Int] = []
    /// Whether a GPU allocation has failed to fit since unused allocations were last freed. It
    /// avoids repeating that costly sweep.
    private var isCrowded = false

    init(byteLimit: Int, bufferByteLimit: Int, isSeparate: Bool) {
        (self.byteLimit, self.bufferByteLimit) = (byteLimit, bufferByteLimit)
        self.isSeparate = isSeparate
    }

    /// Weights must leave an eighth of the GPU memory limit for KV caches.
    var weightByteLimit: Int { byteLimit - byteLimit / 8 }

    /// Releases the host's pages of all weights on the GPU. The CPU may have read some of them
    /// since their upload, and the kernel maps the neighbors of every page that is read.
    func releaseHostPages() {
        for (place, resident) in residents {
            if let owner = resident.owner as? WeightBytes { releaseHostPages(at: place, of: owner) }
        }
    }

    /// Only a mapped file's pages are released, because the CPU can read those again.
    private func releaseHostPages(at place: Place, of weights: WeightBytes) {
        guard isSeparate, let file = weights.owner as? MappedFile else { return }
        file.forgetPages(at: place.address..<place.address + place.byteCount)
    }

    /// Runs a self-test with the GPU memory limit lifted, and then frees the weights that it used.
    mutating func withoutLimit(
        in process: DeviceProcess, _ test: (inout DeviceMemory) throws(DeviceError) -> Void
    ) throws(DeviceError) {
        let limit = byteLimit
        byteLimit = .max
        defer { byteLimit = min(byteLimit, limit) }
        try test(&self)
        try sweep(in: process)
    }

    /// The number of the GPU buffer that holds a weight matrix, which is uploaded if needed; nil if
    /// there is no room.
    mutating func slot(of matrix: PanelMatrix, _ work: DeviceWork) throws(DeviceError) -> Int? {
        unsafe try slot(
            at: matrix.base, byteCount: matrix.panelCount * matrix.panelByteCount, of: matrix.bytes,
            isRouted: matrix.isRouted, work)
    }

    mutating func slot(of vector: FloatVector, _ work: DeviceWork) throws(DeviceError) -> Int? {
        unsafe try slot(at: vector.base, byteCount: 4 * vector.count, of: vector.bytes, work)
    }

    /// The number and capacity of the GPU buffer that mirrors a layer's KV cache, with room for
    /// `positionCount` positions. A buffer that has to grow starts out empty.
    mutating func slot(
        of cache: CacheLayer, positionCount: Int, _ work: DeviceWork
    ) throws(DeviceError) -> (slot: Int, capacity: Int)? {
        guard let mirror = cache.mirror else { return nil }
        let place = Place(address: Int(bitPattern: ObjectIdentifier(mirror)), byteCount: 0)
        let positionByteCount = 4 * cache.heads.count * cache.heads.keySize
        if let known = residents[place], known.owner === mirror,
            known.byteCount >= positionCount * positionByteCount
        {
            return (known.slot, known.byteCount / positionByteCount)
        }
        mirror.positionCount = 0
        // Allocate 50% extra, rounded up to whole blocks of keys.
        let width = PanelMatrix.panelWidth
        let wanted = max(DeviceSettings.firstPositionCount, positionCount * 3 / 2)
        let capacity = min(cache.capacity, (wanted + width - 1) / width * width)
        return try add(place, byteCount: capacity * positionByteCount, of: mirror, work.process)
            .map { ($0, capacity) }
    }

    mutating func reserveWork(byteCount: Int, in process: DeviceProcess) throws(DeviceError) {
        guard byteCount > workByteCount else { return }
        workByteCount = byteCount + byteCount / 4
        try process.run(.init(bored_device_allocate, size: workByteCount))
    }

    mutating func sweep(in process: DeviceProcess) throws(DeviceError) {
        isCrowded = false
        for (place, resident) in residents where resident.owner == nil {
            try remove(place, in: process)
        }
        guard residents.isEmpty, workByteCount > 0 else { return }
        workByteCount = 0
        try process.run(.init(bored_device_allocate))
    }

    /// Changes the limit on GPU memory use. Allocations over the limit are evicted.
    mutating func limit(to byteLimit: Int, in process: DeviceProcess) throws(DeviceError) {
        (self.byteLimit, isCrowded) = (max(0, byteLimit), false)
        for place in evictionOrder
        where byteCount > self.byteLimit || place.isRouted && weightByteCount > weightByteLimit {
            try remove(place, in: process)
        }
    }

    /// Routed experts go first, and the newest first, so that the model's first layers stay whole.
    private var evictionOrder: [Place] {
        residents.map { (place: $0.key, slot: $0.value.slot) }.sorted {
            $0.place.isRouted == $1.place.isRouted ? $0.slot > $1.slot : $0.place.isRouted
        }.map(\.place)
    }

    private mutating func slot(
        at base: UnsafeRawPointer, byteCount: Int, of owner: WeightBytes, isRouted: Bool = false,
        _ work: DeviceWork
    ) throws(DeviceError) -> Int? {
        let place = Place(address: Int(bitPattern: base), byteCount: byteCount, isRouted: isRouted)
        // Other weights may have had this address before.
        if let known = residents[place], known.owner === owner { return known.slot }
        guard let slot = try add(place, byteCount: byteCount, of: owner, work.process) else {
            return nil
        }
        do throws(DeviceError) {
            var commands = CommandList(work.process, pool: work.pool)
            for offset in stride(from: 0, to: byteCount, by: DeviceSettings.copyByteCount) {
                let size = min(DeviceSettings.copyByteCount, byteCount - offset)
                unsafe try commands.write(byteCount: size, to: slot, at: offset) {
                    // In bounds: the range lies within the weights.
                    unsafe $0.copyMemory(from: base + offset, byteCount: size)
                }
            }
            try commands.flush()
            releaseHostPages(at: place, of: owner)
            return slot
        } catch {
            guard error.status != nil || error == .abandoned else { throw error }
            try remove(place, in: work.process)
            guard error != .abandoned else { throw error }
            // Some drivers report only on the first write that other programs hold the memory.
            byteLimit = self.byteCount
            return nil
        }
    }

    private mutating func add(
        _ place: Place, byteCount size: Int, of owner: any AnyObject & Sendable,
        _ process: DeviceProcess
    ) throws(DeviceError) -> Int? {
        try remove(place, in: process)
        // The driver would refuse this buffer, which would be mistaken for a full GPU.
        guard size <= bufferByteLimit else { return nil }
        let cacheRoom = byteLimit - reliedByteCount - (byteCount - weightByteCount)
        guard place.byteCount > 0 || reliedByteCount == 0 || size <= cacheRoom else { return nil }
        if !hasRoom(for: place, size), !isCrowded { try sweep(in: process) }
        // No queued command refers to an expert here, because experts have batches of their own.
        if !place.isRouted, !hasRoom(for: place, size), fits(place, size - routedByteCount) {
            for other in evictionOrder where other.isRouted && !hasRoom(for: place, size) {
                try remove(other, in: process)
            }
        }
        guard hasRoom(for: place, size) else {
            isCrowded = true
            return nil
        }
        let slot = freeSlots.popLast() ?? residents.count + 1
        do throws(DeviceError) {
            try process.run(.init(bored_device_allocate, slot: slot, size: size))
        } catch {
            guard error.status != nil else { throw error }
            freeSlots.append(slot)
            byteLimit = byteCount
            return nil
        }
        residents[place] = Resident(slot: slot, byteCount: size, owner: owner)
        byteCount += size
        weightByteCount += place.byteCount
        if place.isRouted { routedByteCount += size }
        return slot
    }

    private func hasRoom(for place: Place, _ size: Int) -> Bool {
        fits(place, size) && residents.count + 1 < bored_device_slot_count
    }

    /// Whether an allocation fits within the GPU memory limit.
    private func fits(_ place: Place, _ size: Int) -> Bool {
        byteCount + size <= byteLimit
            && (place.byteCount == 0 || weightByteCount + size <= weightByteLimit)
    }

    private mutating func remove(_ place: Place, in process: DeviceProcess) throws(DeviceError) {
        guard let resident = residents.removeValue(forKey: place) else { return }
        freeSlots.append(resident.slot)
        byteCount -= resident.byteCount
        weightByteCount -= place.byteCount
        if place.isRouted { routedByteCount -= place.byteCount }
        try process.run(.init(bored_device_allocate, slot: resident.slot))
    }
}
