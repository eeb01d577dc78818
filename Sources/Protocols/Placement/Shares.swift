public import Primitives
internal import Wire

/// Holding the layers that a `Layout` assigns. A node with such a share ignores its neighbors: it
/// holds the whole share if that fits its memory, and otherwise nothing.
extension PlacementCore {
    /// `share` returns nil for a model whose layers the node chooses by itself.
    public mutating func setShares(_ share: (Digest) -> LayerRange?) {
        for model in placements.keys {
            placements.update(model) { placement in
                let new = share(model).flatMap { $0.upper <= placement.model.layerCount ? $0 : nil }
                guard new != placement.share else { return }
                if placement.noticeUntil != nil || placement.yieldsUntil != nil {
                    (placement.chosen, placement.noticeUntil, placement.yieldsUntil) = (
                        placement.ready, nil, nil
                    )
                }
                (placement.share, placement.dueAt, placement.isCeding) = (new, .origin, false)
                placement.isEvicted = false
            }
        }
    }

    /// The memory that the node's layers take, and then what they would with each of its shares.
    public var wantedByteCounts: [UInt64] {
        [byteCountTaken()]
            + placements.values.filter { $0.share != nil }.flatMap {
                [
                    $0.byteCount(of: $0.share),
                    $0.byteCount(of: $0.share) + byteCountTaken(besides: $0.model.model),
                ]
            }
    }

    /// The memory of the layers that a model can't replace, because they are pinned or running.
    public func byteCountKept(from model: Digest, countsRunning: Bool) -> UInt64 {
        let isPinned = placements[model]?.isPinned == true
        return placements.values.filter {
            $0.model.model != model
                && ($0.isPinned && !isPinned || countsRunning && $0.stageCount > 0)
        }.reduce(0) { $0 + $1.takenByteCount }
    }

    mutating func follow(_ share: LayerRange, of placement: ModelPlacement, at now: Instant) {
        let model = placement.model.model
        // A better layout waits for the running requests.
        let isDeferred = placement.stageCount > 0 && placement.waiting == nil
        let layers = isDeferred ? placement.chosen ?? share : share
        let byteCount = placement.byteCount(of: layers)
        if placement.waiting != nil || placement.stageCount > 0 {
            evictOthers(toFit: byteCount, of: placement, at: now)
        }
        let room = memoryByteCount.less(byteCountTaken(besides: model))
        if byteCount <= room, layers.count <= layerLimit(of: placement.model.layerCount) {
            let isNeeded = !placement.isEvicted || placement.waiting != nil || placement.isPinned
            if placement.chosen != layers, isNeeded {
                placements.update(model) {
                    ($0.chosen, $0.chosenAt, $0.isEvicted) = (layers, now, false)
                }
                moveCount += 1
                emit(.hold(model: model, layers: layers))
            }
        } else if placement.takenByteCount > room {
            release(model, at: now)
        }
        let wait = isDeferred && layers != share ? settings.checkLowest : settings.calmCheckInterval
        placements.update(model) { $0.dueAt = now + wait }
    }

    /// Unloads the least recently used models, provided that this makes enough room.
    private mutating func evictOthers(
        toFit byteCount: UInt64, of placement: ModelPlacement, at now: Instant
    ) {
        let model = placement.model.model
        // Of two requested models that block each other, the lower digest wins on every node.
        let victims = modelsByUse(except: placement).filter { other, hasGap in
            mayReplace(other, with: placement, at: now)
                && (other.waiting == nil || hasGap && model < other.model.model)
        }.map(\.placement)
        var excess = (byteCountTaken(besides: model) + byteCount).less(memoryByteCount)
        guard excess <= victims.reduce(0, { $0 + $1.takenByteCount }) else { return }
        for victim in victims where excess > 0 {
            excess = excess.less(victim.takenByteCount)
            placements.update(victim.model.model) { ($0.isCeding, $0.isEvicted) = (true, true) }
            release(victim.model.model, at: now)
        }
    }
}
