import Identity
public import Ledger
import Membership
public import MeshNode
import Platform
import Primitives
public import Runtime
import Sensors
import Sessions
import Store
import Wire

extension LedgerWriter: LedgerWriting {
    /// Reads the next page of the ledger's vouchers, for the fleet's administrator.
    public func vouchers(after position: VoucherPosition) -> VoucherPage {
        var page = VoucherPage(after: position, status: .last)
        do throws(DataError) {
            page.vouchers =
                try Ledger.existing(in: folder)?.vouchers(
                    of: position.day ... .last, after: (position.day, position.tab),
                    limit: VoucherPage.countLimit) ?? []
            if page.vouchers.count == VoucherPage.countLimit { page.status = .more }
        } catch {
            page.status = .unreadable
        }
        return page
    }

    /// Prepares the ledger in the data directory of a node or a client, if it has one.
    static func open(for settings: NodeLoopSettings) -> (any LedgerWriting)? {
        guard let directory = settings.directory else { return nil }
        var node = NodeProfile()
        node.membership = settings.node.sessions.door.map {
            LedgerMembership(fleet: $0.fleet, member: $0.member.id)
        }
        node.electricity = Electricity(watts: settings.presence?.watts, price: settings.price)
        node.readers = settings.presence?.group
        return LedgerWriter(
            in: directory.path, node: settings.presence == nil ? nil : node,
            log: settings.logLedger ?? settings.warn)
    }
}
