import Glibc

/// An error in accessing a node's data, described in one sentence for the user.
public struct DataError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    public init(_ sentence: String) { description = sentence }
    package init(_ error: SystemError) {
        if error.isOfFullDisk {
            description = "The disk is full (\(error.call)). Free up some space."
        } else if error.code == EROFS {
            description = "The disk is read-only (\(error)). Choose another directory."
        } else {
            description = "\(error)"
        }
    }
}
