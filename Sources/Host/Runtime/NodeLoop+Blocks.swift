import Engine
import Mailboxes
import MeshNode
import Pipelines
import Platform
import Primitives
import Store

/// Serves and fills the disk cache for the node, and keeps it within its limits.
extension NodeLoop {
    func start(_ work: BlockWork) {
        let (engine, compute, answers) = (engine, compute, answers)
        switch work {
        case .fetched(.store(let name, let bytes)):
            // A slow disk gets a shorter prefix, rather than a queue that fills the memory.
            guard disk.waitingCount < RuntimeSettings.diskBacklogCount else { return }
            disk.submit { engine.disk?.write(bytes, as: name) }
        case .fetched(.ended(let id)):
            disk.require { compute.require { engine.resumeRestoring(id) } }
        case .answer(.askBlocks(let number, let names), let peer):
            disk.submit {
                let bits = names.map { engine.disk?.contains($0) ?? false }
                answers.post(.blocks(.blocksHeld(number, bits), to: peer))
            }
        case .answer(.askBlock(let number, let name, let offset), let peer):
            disk.submit {
                let bytes = engine.disk?.read(name, at: offset, count: Limits.blockPartByteCount)
                answers.post(.blocks(.blockPart(number, name: name, bytes: bytes ?? []), to: peer))
            }
        case .answer(.eraseBlocks(let number), let peer):
            // Files that wait to be stored must not outlast the erasure.
            disk.submit {
                compute.submit {
                    guard engine.eraseCaches() else { return }
                    answers.post(.blocks(.blocksHeld(number, []), to: peer))
                }
            }
        case .answer: break
        }
    }

    func close(_ id: RequestID) {
        compute.require { [engine, answers] in
            let names = engine.close(id)
            if !names.isEmpty { answers.post(.blocksWanted(names)) }
        }
    }

    mutating func tidyDiskCache(at now: Instant) {
        guard let cache = engine.disk, nextTidying <= now else { return }
        nextTidying = now + .seconds(10)
        disk.submit { cache.tidy() }
    }
}
