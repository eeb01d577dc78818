import Glibc
import Tensors
import Testing

@Suite struct CacheMemoryTests {
    /// Fills 1,024 positions with ones, and returns the addresses of the last one's elements.
    private func fill(_ cache: inout KeyValueCache) -> [UInt] {
        for _ in 0..<32 { cache.addPage() }
        cache.advance(by: 1_024)
        let layer = cache.mirroredLayer(0)
        for position in 0..<1_024 { unsafe layer.visit(position) { unsafe $0.pointee = 1 } }
        var addresses: [UInt] = []
        unsafe layer.visit(1_023) { addresses.append(UInt(bitPattern: $0)) }
        return addresses
    }

    private func isResident(_ address: UInt) -> Bool {
        let size = UInt(getpagesize())
        var state: UInt8 = 0
        let page = unsafe UnsafeMutableRawPointer(bitPattern: address / size * size)
        return unsafe mincore(page, 1, &state) == 0 && state & 1 == 1
    }

    @Test(.enabled(if: getpagesize() < 65_536, "needs hardware with pages under 64 KiB"))
    func `released pages return their memory while the first is still shared`() {
        let layout = KeyValueLayout(layerCount: 1, headCount: 2, headSize: 64)
        var first = KeyValueCache(layout, capacity: 1_024)
        let addresses = fill(&first)
        #expect(addresses.count(where: isResident) == 256)
        let prefix = first.bytes(of: 0..<32)
        var second = KeyValueCache(layout, capacity: 32)
        second.add(first.pages[0])
        second.advance(by: 32)
        first.removeAll()
        #expect(addresses.count(where: isResident) == 0)
        let kept = second.bytes(of: 0..<32)
        #expect(kept == prefix)
    }
}
