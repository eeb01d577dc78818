import Primitives

extension Limits {
    /// The maximum number of addresses that mDNS announces on one link, besides an IPv6 link-local
    /// one. Further ones are left out.
    static let linkAddressCount = 4
}
