import Ledger
import Mailboxes
import MeshNode
import Platform
import Primitives
import Wire

/// Reads a node's ledger for the fleet's administrator, who collects its vouchers.
extension NodeLoop {
    /// Reads a page of vouchers from the ledger in `folder` on the disk thread. If that thread is
    /// overloaded, nothing is read, and the collector asks again.
    mutating func readVouchers(
        after position: VoucherPosition, for peer: NodeID, in folder: String?
    ) {
        queueBookings(at: SystemClock.now())
        disk.submit { [answers, ledger] in
            _ = ledger?.write()
            var page = VoucherPage(after: position, status: .last)
            do throws(DataError) {
                if let folder, let file = try Ledger.existing(in: folder) {
                    page.vouchers = try file.vouchers(
                        of: position.day ... .last, after: (position.day, position.tab),
                        limit: VoucherPage.countLimit)
                }
                if page.vouchers.count == VoucherPage.countLimit { page.status = .more }
            } catch {
                page.status = .unreadable
            }
            answers.post(.disk(.vouchers(page, for: peer)))
        }
    }
}
