import Platform
import Primitives

/// Runs `body` and returns the elapsed time in seconds.
func seconds(_ body: () -> Void) -> Double {
    let start = SystemClock.now()
    body()
    return max(1e-9, SystemClock.now().since(start).seconds)
}

func median(_ values: [Double]) -> Double { values.sorted()[values.count / 2] }

/// Rounds a value to two decimal places.
func rounded(_ value: Double) -> Double { (value * 100).rounded() / 100 }

func report(_ what: String, _ figure: String) { print("\(what): \(figure)") }

/// Returns the shortest time of several runs of `body`, in seconds.
func best(of runCount: Int, _ body: () -> Void) -> Double {
    (0..<runCount).reduce(.infinity) { least, _ in
        let start = SystemClock.now()
        body()
        return min(least, SystemClock.now().since(start).seconds)
    }
}
