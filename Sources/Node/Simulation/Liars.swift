internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives

public struct LiarReport: Hashable, Sendable {
    /// Texts that came, wrong ones included, and prompts that got none.
    public var textCount = 0
    public var wrongTextCount = 0
    public var failedCount = 0
    /// Evidence against liars, and against others.
    public var convictionCount = 0
    public var falseConvictionCount = 0
    /// Rows that were run, for each one that prompters were given results for.
    public var workPerRow = 0.0
    /// What hung, or was left over.
    public var fault: String?
}

extension World {
    private static let honestPrompterCount = 4
    private static let liesPerMillion = 100_000

    /// A world in which some nodes falsify a tenth of their steps. A few honest ones ask again and
    /// again, for `roughFor`.
    ///
    /// - Parameter isPatient: the liars are honest for the first half of that time, which is not
    ///   counted, and so have earned trust.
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
            case .keepEvidence(let evidence):
                let isLiar = liars.contains { $0.keys.id == evidence.record.id }
                if isLiar { report.convictionCount += 1 } else { report.falseConvictionCount += 1 }
            case .stepDone(let step):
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
