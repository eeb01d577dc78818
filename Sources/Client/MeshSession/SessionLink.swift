import Circle
public import Identity
import Mailboxes
import MeshNode
public import Primitives
import Runtime
import Store
public import Tasks
public import Trust
import Wire

/// Lets any thread run tasks on the mesh through a `SessionThread`.
public struct SessionLink: Sendable {
    /// Which computers run a job's tasks, besides the other nodes of the mesh.
    public enum LocalWorker: Sendable {
        /// This process runs tasks too, so that the job needs no peers.
        case thisProcess
        /// The node on this computer is a worker like any other.
        case localNode
        /// This computer's cores are left to the caller.
        case none
    }

    public let settings: ClientSettings
    let messages: Mailbox<SessionLoop.Message>
    let board = ConvictionBoard()

    /// The convictions that the client knows of, which decide what results are recalled.
    public var convictions: Convictions { board.current }

    /// Lets nodes download a stored model from this process, if it belongs to a circle.
    public func offerToCircle(_ digest: Digest) {
        guard settings.loop.node.circle.key != nil || settings.findCircleKey() != nil,
            let model = settings.store.model(digest)
        else { return }
        let pieces = settings.store.statuses(of: model.manifest)
        messages.require { session in
            session.loop.with { node, now, outbox in
                node.addModel(model.signed, pieces: pieces, isServed: false, at: now, into: &outbox)
            }
        }
    }

    /// Starts a job whose tasks run on the mesh. Returns nil if their `Audience` is not the mesh.
    /// It may read files.
    ///
    /// - Parameters:
    ///   - publisher: The keys that vouch for the program to nodes that trust them.
    ///   - customer: Whom the workers' vouchers name.
    ///   - subject: What the workers get to see, for the notice about new nodes.
    public func openPool(
        for program: TaskProgram, localWorker: LocalWorker, signedBy publisher: NodeKeys? = nil,
        customer: CustomerID = .owner, subject: String = "job"
    ) -> (any TaskPool)? {
        guard settings.audience(of: .task) == .mesh else { return nil }
        let (pool, localNode) = (MeshTaskPool(messages, board), settings.findNode()?.id)
        var scope = WorkerScope(includesSelf: localWorker == .thisProcess)
        if localWorker == .none { scope.excluded = localNode }
        let job = OpenJobs.Request(
            pool: pool, program: program, scope: scope, publisher: publisher, customer: customer,
            localNode: localNode,
            subject: subject)
        messages.require { $0.open(job) }
        return pool
    }
}
