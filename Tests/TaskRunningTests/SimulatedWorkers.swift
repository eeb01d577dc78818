import Primitives
import Simulation
import Tasks
import Testing
import Workloads

/// A simulated mesh whose workers compute real results, and die while they do.
final class SimulatedWorkers {
    let world: World
    let pool: SimulatedTaskPool
    private(set) var deathCount = 0

    init(_ count: Int, for program: TaskProgram, run: @escaping (TaskBundle) -> TaskOutcome) throws
    {
        world = World.ofWorkers(count: count, seed: 7, taskTime: .seconds(2)) { task in
            guard case .finished(let result) = run(task) else {
                Issue.record("a task did not finish")
                return TaskResult(status: 1, work: 0)
            }
            return result
        }
        pool = try #require(SimulatedTaskPool(program, in: world))
    }

    /// Kills workers that are running a task, until `count` have died in all.
    func killBusyWorkers(upTo count: Int) {
        for index in world.busyWorkers.prefix(count - deathCount) {
            world.kill(index)
            deathCount += 1
        }
    }
}
