import Circle
import MeshSession
import Platform
import Primitives
import Runtime

extension CircleVisit {
    /// Wakes the sleeping computers that a model needs, and waits. Throws if they stay off.
    ///
    /// - Parameter notify: Receives a line for the user when the wait begins.
    public mutating func wakeComputers(for word: String, notify: (String) -> Void) throws {
        let end = SystemClock.now() + WakeCalls.patience(of: session.loop.node, timeout: timeout)
        var (calls, shown) = (WakeCalls(), String?.none)
        while let model = try report().models(meantBy: word).first, let sleepers = model.sleepers {
            guard SystemClock.now() < end else {
                throw ModelManagementError.notWoken(model: model.about.name, sleepers)
            }
            calls.call(sleepers, at: SystemClock.now())
            if exchange(&shown, with: sleepers.notice) != sleepers.notice {
                notify(sleepers.notice)
            }
            _ = try wait(atMost: .seconds(1)) { _ in false }
        }
    }
}
