import Glibc
public import Identity
public import Platform
import Primitives
public import Wire

/// The file in which a fleet member's vouchers, customer names and usage travel to the
/// administrator (Protocol.md, "Collection"). It is written and read as a stream.
public enum ExportFile {
    /// The first byte of each record in an export of vouchers.
    fileprivate enum Kind: UInt8 { case end, voucher, customer, usage, policy, conviction }

    fileprivate static let magic = Array("bored export".utf8)
    /// The second version adds usage and policies, and the third convictions.
    fileprivate static let versions: ClosedRange<UInt8> = 1...3

    /// Writes an export of vouchers atomically, and returns how many it contains. Only an earlier
    /// export is ever replaced.
    ///
    /// - Parameter nextPage: Returns more vouchers, or nil after the last one.
    @discardableResult
    public static func write(
        to path: String, fleet: Fleet, customers: [CustomerName], usage: [UsagePage] = [],
        policies: [SignedPolicy] = [], convictions: [ConvictionReport] = [],
        nextPage: () throws(DataError) -> [Voucher]?
    ) throws -> Int {
        guard Files.permissions(path) == nil || isReplaceable(path) else {
            throw DataError("\(path) exists and is not an earlier export. Choose another name.")
        }
        var writer = ByteWriter()
        func add(_ kind: Kind, _ body: [UInt8]) {
            writer.write(kind.rawValue)
            writer.writeBlob(body)
        }
        let version: UInt8 = !convictions.isEmpty ? 3 : usage.isEmpty && policies.isEmpty ? 1 : 2
        writer.write(magic + [version] + fleet.key.bytes)
        for policy in policies { add(.policy, policy.encoded) }
        for report in convictions { add(.conviction, report.encoded) }
        for customer in customers { add(.customer, customer.encoded) }
        for page in usage { add(.usage, page.encoded) }
        do {
            var file = try NewFile(at: path + ".partial", isDurable: true)
            var count = 0
            while let page = try nextPage() {
                for voucher in page { add(.voucher, voucher.encoded) }
                count += page.count
                try file.append(writer.bytes)
                writer = ByteWriter()
            }
            add(.end, [])
            try file.append(writer.bytes)
            try file.name(path)
            return count
        } catch let error as SystemError {
            throw DataError(writing: path, error)
        }
    }

    /// The policies at the start of an export that were signed for this fleet. Importing the file
    /// reports any damage.
    public static func policies(in path: String, of fleet: Fleet) -> [SignedPolicy] {
        guard var reader = try? ExportReader(path), (try? reader.readHeader(of: fleet)) != nil
        else { return [] }
        var policies: [SignedPolicy] = []
        while policies.count < Limits.exportPolicyCount,
            case .policy(let policy) = try? reader.next()
        { policies.append(policy) }
        return policies.filter { $0.isOf(fleet) }
    }

    private static func isReplaceable(_ path: String) -> Bool {
        guard Files.byteCount(path) != nil, Files.linkTarget(path) == nil,
            let start = try? File(path, O_RDONLY).read(at: 0, count: magic.count)
        else { return false }
        return start.isEmpty || start == magic
    }
}

/// Reads the records of a file from `bored fleet export`, without verifying their signatures.
struct ExportReader: ~Copyable {
    /// One item in an export of vouchers.
    enum Record {
        case voucher(Voucher)
        case customer(CustomerName)
        case usage(UsagePage)
        case policy(SignedPolicy)
        case conviction(ConvictionReport)
    }

    private static let bufferByteCount = 1 << 20

    private let file: File
    private var reader = ByteReader([UInt8]())
    /// The position in an export file of the first byte that is in memory.
    private var offset = 0
    private var isLastBuffer = false

    init(_ path: String) throws(DataError) {
        do { file = try File(path, O_RDONLY) } catch {
            throw DataError("Cannot read \(path): \(error.reason).")
        }
    }

    /// Reads the header of an export of vouchers, and throws unless it names this fleet.
    mutating func readHeader(of fleet: Fleet) throws(DataError) {
        try fill()
        guard (try? reader.readBytes(ExportFile.magic.count)) == ExportFile.magic else {
            throw DataError("\(file.path) was not written by bored fleet export.")
        }
        guard let version = try? reader.readUInt8(), let key = try? reader.read32(PublicKey.self)
        else { throw error(.truncated) }
        guard ExportFile.versions.contains(version) else {
            throw DataError("\(file.path) was written by a newer version. Upgrade bored.")
        }
        guard key == fleet.key else {
            throw DataError(
                "\(file.path) is from fleet \(key.short), not \(fleet.key.short). Import it "
                    + "where that fleet's key is.")
        }
    }

    /// Returns the next record in an export, or nil at its end mark.
    mutating func next() throws(DataError) -> Record? {
        try fill()
        do throws(WireError) {
            let kind = ExportFile.Kind(rawValue: try reader.readUInt8())
            let body = try reader.readBlob(
                limit: kind == .policy ? SignedPolicy.byteCountLimit : Limits.exportRecordByteCount)
            switch kind {
            case .voucher: return .voucher(try Voucher(decoding: body))
            case .customer: return .customer(try CustomerName(decoding: body))
            case .usage: return .usage(try UsagePage(decoding: body))
            case .policy: return .policy(try SignedPolicy(decoding: body))
            case .conviction:
                return .conviction(
                    try ConvictionReport(decoding: body, at: SystemClock.wallSeconds()))
            case .end:
                try reader.finish()
                return nil
            case nil: throw .invalid
            }
        } catch {
            throw self.error(error)
        }
    }

    /// Reads more of an export file, unless a whole record is certain to be in memory.
    private mutating func fill() throws(DataError) {
        guard !isLastBuffer, reader.remaining < 2 * SignedPolicy.byteCountLimit else { return }
        offset += reader.index
        do { reader = ByteReader(try file.read(at: offset, count: Self.bufferByteCount)) } catch {
            throw DataError("Cannot read \(file.path): \(error.reason).")
        }
        isLastBuffer = reader.remaining < Self.bufferByteCount
    }

    private func error(_ cause: WireError) -> DataError {
        let state = cause == .truncated ? "truncated" : "damaged"
        return DataError("\(file.path) is \(state). Copy or export it again.")
    }
}

extension DataError {
    /// The error for a file or directory that could not be written, which names the cause.
    init(writing path: String, _ error: SystemError) {
        self =
            error.isOfFullDisk
            ? DataError(error) : DataError("Cannot write \(path): \(error.reason).")
    }
}
