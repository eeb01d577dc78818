import Mailboxes
import MeshNode
import Platform
import Primitives
import Wire

/// Reads a node's ledger for the fleet's administrator, who collects its vouchers.
extension NodeLoop {
    /// Reads a page of vouchers from the ledger on the disk thread. If that thread is overloaded,
    /// nothing is read, and the collector asks again.
    mutating func readVouchers(after position: VoucherPosition, for peer: NodeID) {
        queueBookings(at: SystemClock.now())
        disk.submit { [answers, ledger] in
            _ = ledger?.write()
            let page =
                ledger?.writer.vouchers(after: position)
                ?? VoucherPage(after: position, status: .last)
            answers.post(.disk(.vouchers(page, for: peer)))
        }
    }
}
