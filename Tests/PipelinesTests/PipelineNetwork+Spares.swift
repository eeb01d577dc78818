import Identity
import Pipelines
import Primitives
import TestNetwork

/// Choosing replacements for lost and leaving stages.
extension PipelineNetwork {
    func gaps(of request: RequestID) -> [LayerRange] {
        members[0].core.client.gaps(of: request).map(\.layers)
    }

    /// Live nodes outside the chain that cover a gap exactly: a single node if possible, otherwise
    /// several in sequence.
    func spare(for gap: LayerRange) -> [StageAssignment]? {
        guard let request else { return nil }
        let gaps = members[0].core.client.gaps(of: request)
        let taken = members[0].core.client.chain(of: request)
            .filter { stage in !gaps.contains { $0.layers.contains(stage.layers) } }.map(\.node)
        let lost = losses.filter { $0.cause != .givenUp }.map(\.node)
        var free = members.dropFirst().filter { member in
            member.isUp && !member.isPaused && !taken.contains(member.keys.id)
        }
        // Nodes that were lost before come last.
        free =
            free.filter { !lost.contains($0.keys.id) } + free.filter { lost.contains($0.keys.id) }
        if let whole = free.first(where: { $0.layers == gap }) { return [whole.link] }
        var (place, links) = (gap.lower, [StageAssignment]())
        while place < gap.upper {
            guard
                let next = free.first(where: {
                    $0.layers.lower == place && $0.layers.upper <= gap.upper
                })
            else { return nil }
            links.append(next.link)
            place = next.layers.upper
        }
        return links
    }

    /// A node outside the chain that holds these layers.
    func spareSuccessor(for layers: LayerRange, besides: [Int]) -> StageAssignment? {
        guard let request else { return nil }
        let taken = members[0].core.client.chain(of: request).map(\.node)
        return members.indices.dropFirst().first { number in
            members[number].layers == layers && !besides.contains(number)
                && !taken.contains(members[number].keys.id)
        }.map { members[$0].link }
    }
}
