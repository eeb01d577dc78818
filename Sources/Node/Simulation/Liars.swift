internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives
internal import Trust

/// The results of a simulation with dishonest nodes: how many wrong responses got through, and how
/// much extra work the checks took.
public struct LiarReport: Hashable, Sendable {
    /// The numbers of completed responses (including wrong ones), wrong responses and failed
    /// requests.
    public var textCount = 0
    public var wrongTextCount = 0
    public var failedCount = 0
    /// How many proofs of a wrong result were recorded in a simulation against dishonest nodes, and
    /// against honest ones.
    public var convictionCount = 0
    public var falseConvictionCount = 0
    /// How many times each token of a completed step was computed on average. Verifying results on
    /// a second chain raises this above 1.
    public var workPerRow = 0.0
    /// A description of a hung request, leaked state or other violation in a simulation with
    /// dishonest nodes, or nil if there was none.
    public var fault: String?
}

extension World {
    private static let honestPrompterCount = 4
    static let liesPerMillion = 100_000

    /// Runs a world in which `percent` percent of the nodes falsify a tenth of their steps. A few
    /// honest nodes send requests for `settings.roughFor`.
    ///
    /// - Parameter isPatient: whether the dishonest nodes first earn trust by behaving honestly for
    ///   half of that time. That half is not measured.
    public static func liars(_ settings: WorldSettings, percent: Int, isPatient: Bool) -> LiarReport
    {
        let world = World(settings)
        (world.prompterCount, world.wrongTextCount) = (
            min(honestPrompterCount, settings.nodeCount), 0
        )
        world.run(for: isPatient ? settings.roughFor / 2 : .zero)
        let liars = world.nodes.dropFirst(honestPrompterCount).prefix(
            settings.nodeCount * percent / 100)
        for liar in liars { liar.liesPerMillion = liesPerMillion }
        (world.promptsFinished, world.promptsFailed, world.layerRowCount) = (0, 0, 0)
        var (report, rowCount) = (LiarReport(), 0)
        world.watch = { [unowned world] effect, index in
            switch effect {
            case .keepConviction(let conviction, .some) where conviction.status == .proven:
                let isLiar = liars.contains { $0.keys.id == conviction.node }
                if isLiar { report.convictionCount += 1 } else { report.falseConvictionCount += 1 }
            case .event(.stepDone(let step)):
                guard let prompt = world.nodes[index].prompts[step.request] else { return }
                rowCount += prompt.steps[prompt.returnedCount].rowCount
            default: break
            }
        }
        world.run(for: isPatient ? settings.roughFor / 2 : settings.roughFor)
        world.heal()
        world.endRequests()
        report.textCount = world.promptsFinished
        report.wrongTextCount = world.wrongTextCount ?? 0
        report.failedCount = world.promptsFailed
        report.workPerRow =
            Double(world.layerRowCount) / Double(max(1, rowCount * settings.layerCount))
        if case .stuck(let what) = world.verdict {
            report.fault = what
        } else {
            report.fault = world.wrong
        }
        return report
    }
}
