import CDevice
import Tensors

/// The matrices that a device has. Each goes there at its first use, and stays as long as its
/// weights live; those that find no room are left to the processor.
struct DeviceMemory {
    private struct Place: Hashable {
        let address: Int
        let byteCount: Int
    }

    private struct Resident {
        let slot: Int
        weak var weights: WeightBytes?
    }

    private var byteLimit: Int
    private(set) var byteCount = 0
    private var residents: [Place: Resident] = [:]
    private var freeSlots: [Int] = []
    /// Set when something found no room, until the next sweep: looking for more is not free.
    private var isCrowded = false

    init(byteLimit: Int) { self.byteLimit = byteLimit }

    /// Nil where there is no room.
    mutating func slot(
        of matrix: PanelMatrix, in process: DeviceProcess, isAbandoned: @Sendable () -> Bool
    ) throws(DeviceError) -> Int? {
        let place = Place(
            address: unsafe Int(bitPattern: matrix.base),
            byteCount: matrix.panelCount * matrix.panelByteCount)
        if let known = residents[place] {
            // Other weights may have had this address before.
            if known.weights === matrix.bytes { return known.slot }
            try remove(place, in: process)
        }
        if !hasRoom(for: place), !isCrowded { try sweep(in: process) }
        guard hasRoom(for: place) else {
            isCrowded = true
            return nil
        }
        let slot = freeSlots.popLast() ?? residents.count
        residents[place] = Resident(slot: slot, weights: matrix.bytes)
        byteCount += place.byteCount
        do throws(DeviceError) {
            if try store(matrix, place, slot, in: process, isAbandoned) { return slot }
        } catch {
            guard error.status != nil else { throw error }
            // Other programs have the rest of its memory.
            byteLimit = byteCount - 1
        }
        try remove(place, in: process)
        return nil
    }

    mutating func sweep(in process: DeviceProcess) throws(DeviceError) {
        isCrowded = false
        for (place, resident) in residents where resident.weights == nil {
            try remove(place, in: process)
        }
    }

    private func hasRoom(for place: Place) -> Bool {
        byteCount + place.byteCount <= byteLimit && residents.count < bored_device_slot_count
    }

    /// False where the owner came back meanwhile.
    private func store(
        _ matrix: PanelMatrix, _ place: Place, _ slot: Int, in process: DeviceProcess,
        _ isAbandoned: @Sendable () -> Bool
    ) throws(DeviceError) -> Bool {
        try process.run(
            .init(bored_device_allocate, slot: slot, size: place.byteCount),
            isAbandoned: isAbandoned)
        for offset in stride(from: 0, to: place.byteCount, by: DeviceProcess.areaByteCount) {
            guard !isAbandoned() else { return false }
            let size = min(DeviceProcess.areaByteCount, place.byteCount - offset)
            // Inside the matrix, and no more than the area holds.
            unsafe process.given.copyMemory(from: matrix.base + offset, byteCount: size)
            try process.run(
                .init(bored_device_store, slot: slot, offset: offset, size: size),
                isAbandoned: isAbandoned)
        }
        return true
    }

    private mutating func remove(_ place: Place, in process: DeviceProcess) throws(DeviceError) {
        guard let resident = residents.removeValue(forKey: place) else { return }
        freeSlots.append(resident.slot)
        byteCount -= place.byteCount
        try process.run(.init(bored_device_allocate, slot: resident.slot))
    }
}
