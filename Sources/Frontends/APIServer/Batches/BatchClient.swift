public import Gateway
public import Generating
import Glibc
import Mailboxes
import Platform
import Primitives
import Synchronization
import TaskRunning
import Wire
import Workloads

/// One batch's access to the mesh, on behalf of one principal. One thread uses it.
public final class BatchClient {
    /// The IDs of HTTP requests count from 1.
    private static let lastID = Atomic<UInt64>(1 << 63)

    let service: AnswerService
    let settings: AnswerSettings
    let doorbell: Doorbell
    /// Receives status lines for the user or the operator.
    let note: (String) -> Void
    let principal: Principal
    /// The current terms of a principal that is a customer, and where its requests are charged.
    var account: (customer: Customer, accounts: CustomerAccounts)?
    private let catalog: SequenceCatalog
    private var notices = AnswerSettings.noticeRate

    public init(
        _ service: AnswerService, _ settings: AnswerSettings, for principal: Principal,
        note: @escaping (String) -> Void
    )
        throws
    {
        (self.service, self.settings, self.note) = (service, settings, note)
        self.principal = principal
        doorbell = try Doorbell()
        catalog = SequenceCatalog(settings.session)
    }

    var customer: Customer? { account?.customer }

    static func newID() -> ClientRequestID {
        ClientRequestID(number: lastID.add(1, ordering: .relaxed).newValue)
    }

    func newMeter() -> UsageMeter? { account.map { $0.accounts.account(of: $0.customer) } }

    /// Passes on a status line that many requests may share.
    func noteOccasionally(_ text: String) { if notices.take(at: SystemClock.now()) { note(text) } }

    /// Waits briefly for the doorbell.
    func rest() {
        var wanted = pollfd(fd: doorbell.descriptor, events: Int16(POLLIN), revents: 0)
        // The pointer is to a single local structure.
        if unsafe poll(&wanted, 1, Int32(Limits.batchTurnTime.milliseconds)) > 0 {
            doorbell.clear()
        }
    }

    func sequenceModel(_ name: String, _ purpose: SequenceModel.Purpose) throws(GatewayError)
        -> OpenedSequenceModel
    {
        do {
            return try catalog.model(named: name, for: purpose) {
                customer?.mayUse(model: $0.name, digest: $0.digest.description) ?? true
            }
        } catch { throw GatewayError(error, for: customer) }
    }
}
