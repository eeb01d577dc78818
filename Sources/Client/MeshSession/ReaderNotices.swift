import MeshNode
import Platform
import Primitives
import Runtime
import Store

/// Tells the user when a prompt first goes to a node that they don't know, since every stage of a
/// chain can recover the text.
struct ReaderNotices {
    private let directory: DataDirectory?
    private let warn: @Sendable (String) -> Void
    /// The nodes that need no notice, oldest first.
    private var known: [NodeID]

    init(_ settings: ClientSettings) {
        directory = settings.announcesReaders ? settings.loop.directory : nil
        warn = settings.loop.warn
        known = directory?.announcedNodes() ?? []
    }

    func needsNotice(_ node: NodeID) -> Bool { directory != nil && !known.contains(node) }

    /// Names those of a chain's other computers that have not computed for this user before.
    ///
    /// - Parameters:
    ///   - subject: what the nodes get to see.
    ///   - disk: the thread that saves them for later runs.
    mutating func announce(
        _ nodes: [NodeID], as subject: String, _ labels: NodeNames,
        savingOn disk: WorkerThread
    ) {
        let new = nodes.filter(needsNotice)
        guard let directory, !new.isEmpty else { return }
        known = (known + new).suffix(Limits.announcedNodeCount)
        let names = new.map(labels.label).joined(separator: ", ")
        warn(
            "this \(subject) goes to \(new.count == 1 ? "a new node" : "new nodes"), which can "
                + "read it: \(names); use --alone or a fleet for anything confidential")
        // If they can't be saved, the next run repeats the notice.
        disk.submit { try? directory.noteAnnounced(new) }
    }
}
