import Identity
import Platform
import Primitives
import Store
import TestHost
import Testing

@Suite struct `the disk cache` {
    private let folder = Scratch()
    private let mebibyte = [UInt8](repeating: 1, count: 1 << 20)

    /// A cache of 10 MiB, as a process that starts on some day sees it.
    private func cache(day: Int, spare: Int = 0) throws -> DiskCache {
        var allowance = DiskCache.Allowance(diskByteCount: 100 << 20)
        allowance.spareByteCount = spare
        return DiskCache(in: try DataDirectory(folder.path), allowance: allowance) { day * 86_400 }
    }

    private func name(_ block: Int) -> Digest { Digest.of(Digest(.zero), block, for: .prefix) }

    @discardableResult
    private func write(_ blocks: Range<Int>, to cache: DiskCache) -> Int {
        blocks.count {
            cache.write(mebibyte, as: name($0))
                && cache.touch(name($0), at: cache.calendar(), block: $0)
        }
    }

    private func held(by cache: DiskCache) -> [Int] { (0..<30).filter { cache.contains(name($0)) } }

    @Test func `limits a day's writes across restarts and erasures`() throws {
        #expect(write(0..<6, to: try cache(day: 1)) == 6)
        try cache(day: 1).erase()
        #expect(try held(by: cache(day: 1)).isEmpty)
        #expect(write(0..<6, to: try cache(day: 1)) == 4)
        #expect(write(6..<9, to: try cache(day: 2)) == 3)
    }

    @Test func `does not count a file that it has removed`() throws {
        let cache = try cache(day: 1)
        write(0..<3, to: cache)
        for block in [1, 1, 7] { cache.remove(name(block)) }
        #expect(cache.usage.byteCount == 2 << 20)
    }

    @Test func `evicts the end of the oldest conversation`() throws {
        write(0..<8, to: try cache(day: 1))
        write(20..<24, to: try cache(day: 2))
        #expect(held(by: try cache(day: 2)) == Array(0..<6) + Array(20..<24))
        try cache(day: 31).tidy()
        #expect(held(by: try cache(day: 31)) == Array(20..<24))
    }

    @Test func `gives its space back on a full disk, and says so`() throws {
        write(0..<3, to: try cache(day: 1))
        let full = try cache(day: 1, spare: 1 << 60)
        full.tidy()
        #expect(held(by: full).isEmpty && write(0..<1, to: full) == 0)
        #expect(full.sentence?.hasPrefix("Only in memory") == true)
    }

    @Test func `obeys a node's --keep in every process, until a node starts without it`() throws {
        let server = try cache(day: 1)
        write(0..<2, to: server)
        try cache(day: 1).setMemoryOnly(seconds: 30)
        #expect(held(by: server).isEmpty)
        #expect(server.memoryOnlyTime == .seconds(30))
        #expect(write(0..<2, to: server) == 0)
        try cache(day: 1).setMemoryOnly(seconds: nil)
        #expect(write(0..<2, to: server) == 2)
    }

    @Test(arguments: ["", "-1", "soon", "99999999999999"])
    func `stays off the disk if the record of --keep is damaged`(text: String) throws {
        let cache = try cache(day: 1)
        write(0..<2, to: cache)
        try Files.write(Array(text.utf8), to: folder.path + "/cache-keep")
        cache.tidy()
        #expect(cache.memoryOnlyTime == Limits.cacheKeepTimeDefault)
        #expect(held(by: cache).isEmpty)
    }

    @Test func `records its --keep again if the file is lost`() throws {
        let node = try cache(day: 1)
        try node.setMemoryOnly(seconds: 5)
        try Files.remove(folder.path + "/cache-keep")
        node.tidy()
        #expect(try cache(day: 1).memoryOnlyTime == .seconds(5))
    }

    @Test func `erases what it can, and reports a file that is left`() throws {
        let cache = try cache(day: 1)
        write(0..<3, to: cache)
        _ = try DataDirectory(folder.path).cacheKey()
        try Files.makeDirectory("\(cache.path)/\(name(7))")
        #expect(throws: SystemError.self) { try cache.eraseWithKey() }
        #expect(held(by: cache).isEmpty)
        #expect(Files.byteCount(folder.path + "/cache-key") == nil)
    }

    @Test func `has a key that lasts until it is removed or cut short`() throws {
        let directory = try DataDirectory(folder.path)
        let first = try #require(directory.cacheKey())
        #expect(directory.cacheKey() == first)
        try Files.write([1], to: directory.file("cache-key"))
        let second = try #require(directory.cacheKey())
        try DiskCache(in: directory).erase()
        #expect(directory.cacheKey() == second)
        try DiskCache(in: directory).eraseWithKey()
        #expect(Set([first, second, directory.cacheKey()]).count == 3)
    }
}
