public import Primitives

extension Limits {
    /// The most renewed fleet certificates in one message. Further ones are ignored.
    public static let certificatesPerMessage = 64
    /// The most renewed certificates that a node holds for absent fleet members. The one that
    /// expires first is dropped.
    static let heldCertificateCount = 1_024
}
