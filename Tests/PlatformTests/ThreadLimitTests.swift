import Glibc
import Platform
import Primitives
import Synchronization
import Testing

/// Tests the limit on compute threads that a fleet's policy sets while a node runs.
@Suite struct ThreadLimitTests {
    @Test func `no more threads than the limit take part in a parallel loop`() throws {
        let pool = try ThreadPool(threadCount: 4)
        pool.limit(threadCount: 1)
        let threads = Mutex(Set<pthread_t>())
        pool.run(partCount: 20) { _ in
            threads.withLock { _ = $0.insert(pthread_self()) }
            usleep(1_000)
        }
        #expect(threads.withLock { $0 } == [pthread_self()])
    }

    @Test func `lifting the limit brings back the pool's own threads and no more`() {
        var throttle = ThreadThrottle(threadCount: 4)
        throttle.limit(to: 2)
        throttle.resumeMember(at: .origin + .hours(1))
        #expect(throttle.activeCount == 2)
        throttle.limit(to: 9)
        #expect(throttle.activeCount == 4)
    }
}
