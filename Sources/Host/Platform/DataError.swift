import Glibc

/// Why the data of a node can't be used, in one sentence for its owner.
public struct DataError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    public init(_ sentence: String) { description = sentence }
    package init(_ error: SystemError) {
        if error.isOfFullDisk {
            description = "The disk is full (\(error.call)): make room on it."
        } else if error.code == EROFS {
            description = "The disk can't be written (\(error)): name another folder."
        } else {
            description = "\(error)"
        }
    }
}
