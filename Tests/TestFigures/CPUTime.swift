import Glibc

/// The CPU time that this thread spends in `body`. Unlike elapsed time, it does not grow on a busy
/// machine, so a test can use it to tell a linear algorithm from a quadratic one.
public func cpuTime(of body: () throws -> Void) rethrows -> Duration {
    func now() -> Duration {
        var time = timespec()
        // The pointer refers to a local variable.
        unsafe clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }
    let start = now()
    try body()
    return now() - start
}
