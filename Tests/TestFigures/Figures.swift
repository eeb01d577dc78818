import Glibc

/// Prints a test's measurements if `BORED_FIGURES` is set. Otherwise, passing tests print nothing.
public func show(_ figures: Any...) {
    // The environment does not change while tests run.
    guard unsafe getenv("BORED_FIGURES") != nil else { return }
    print(figures.map { "\($0)" }.joined(separator: " "))
}
