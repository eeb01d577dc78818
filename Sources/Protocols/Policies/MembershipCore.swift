public import Identity
public import Primitives
internal import Wire

/// An action that follows from a change in a fleet's membership. The node applies these events in
/// the order in which `MembershipCore` returns them.
public enum MembershipEvent: Hashable, Sendable {
    case send([UInt8], to: NodeID)
    /// Send a message to every connected peer, except the one that the news came from.
    case broadcast([UInt8], except: NodeID?)
    case keepRevocations(Revocations)
    case keepMembers(MemberList)
    /// End the sessions of the members that are now revoked.
    case disconnectRevoked
    /// Save this member's own renewed certificate.
    case keepCertificate(Certificate)
    /// A connected peer may have a new certificate, which its session has yet to verify.
    case peerRenewed(NodeID, Certificate)
    /// This node holds new certificates for others. Call `renewal` for every connected peer.
    case renewalsArrived
}

/// Spreads a fleet's revocation lists and renewed certificates. Every member gets each list. A node
/// adopts its own certificate and shows it to its peers, and holds those of absent members until it
/// meets them.
///
/// The transport owns the `FleetAdmission`, which it needs for every handshake. It is nil outside a
/// fleet, where this core does nothing.
public struct MembershipCore: Sendable {
    /// The renewed certificates that this node holds for other members.
    private var heldRenewals = OrderedTable<NodeID, Certificate>()

    public init() {}

    /// Brings a newly connected peer up to date.
    ///
    /// - Parameter presented: The certificate with which the peer was admitted.
    public func peerEstablished(
        _ peer: NodeID, presenting presented: Certificate?, _ admission: FleetAdmission?
    ) -> [MembershipEvent] {
        (admission?.revocations.lists ?? []).map { .send(Self.message($0), to: peer) }
            + renewal(for: peer, presenting: presented, admission)
    }

    /// Handles a `revocations` or `certificates` message. Malformed and forged ones are dropped.
    public mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, presenting presented: Certificate?,
        _ admission: inout FleetAdmission?
    ) -> [MembershipEvent] {
        guard bytes.first == MessageKind.revocations.rawValue else {
            return receiveRenewals(bytes, from: peer, member: presented?.member, &admission)
        }
        guard let list = try? Revocations(decoding: Array(bytes.dropFirst())) else { return [] }
        return adopt(list, from: peer, &admission)
    }

    // MARK: revocations

    /// Enforces and spreads a revocation list, if the fleet signed it and it is new.
    public func adopt(_ list: Revocations, from peer: NodeID?, _ admission: inout FleetAdmission?)
        -> [MembershipEvent]
    {
        guard admission?.take(list) == true else { return [] }
        // Revoked peers get the list too, so that they can tell their owners why they are alone.
        return [
            .keepRevocations(list), .broadcast(Self.message(list), except: peer),
            .disconnectRevoked,
        ]
    }

    private static func message(_ list: Revocations) -> [UInt8] {
        [MessageKind.revocations.rawValue] + list.encoded
    }

    // MARK: renewals

    /// Sends a peer renewed certificates: its own, or those of others for it to pass on.
    public func send(_ certificates: [Certificate], to peer: NodeID) -> [MembershipEvent] {
        [.send(Self.message(certificates), to: peer)]
    }

    /// Sends a connected peer its renewed certificate, if this node has a newer one than the peer
    /// presented. Nodes and clients that share a member renew each other in this way.
    public func renewal(
        for peer: NodeID, presenting presented: Certificate?, _ admission: FleetAdmission?
    ) -> [MembershipEvent] {
        guard let presented else { return [] }
        let known = [admission?.certificate, heldRenewals[presented.member]].compactMap { $0 }
        return known.first { $0.renews(presented) }.map { send([$0], to: peer) } ?? []
    }

    private mutating func receiveRenewals(
        _ bytes: [UInt8], from peer: NodeID, member: NodeID?, _ admission: inout FleetAdmission?
    ) -> [MembershipEvent] {
        guard let before = admission else { return [] }
        var events: [MembershipEvent] = []
        var (reader, isHeld) = (ByteReader(bytes.dropFirst()), false)
        for _ in 0..<Limits.renewalsPerMessage {
            guard let renewed = try? Certificate(decoding: reader.readBlob(limit: bytes.count))
            else { break }
            if renewed.member == member { events.append(.peerRenewed(peer, renewed)) }
            if renewed.member == before.member.id {
                admission?.renew(renewed)
            } else if renewed.member != member {
                isHeld = hold(renewed, before) || isHeld
            }
        }
        if let own = admission?.certificate, own != before.certificate {
            // Peers would otherwise end their sessions when the old certificate expires.
            events += [.keepCertificate(own), .broadcast(Self.message([own]), except: nil)]
        }
        return isHeld ? events + [.renewalsArrived] : events
    }

    /// Keeps another member's renewed certificate, and returns whether it is new.
    private mutating func hold(_ renewed: Certificate, _ admission: FleetAdmission) -> Bool {
        let old = heldRenewals[renewed.member]
        guard !renewed.isEnrolled, old.map(renewed.renews) ?? true, admission.accepts(renewed)
        else { return false }
        if old == nil, heldRenewals.count == Limits.heldCertificateCount {
            let oldest = heldRenewals.values.min { $0.until < $1.until }
            heldRenewals[oldest?.member ?? renewed.member] = nil
        }
        heldRenewals[renewed.member] = renewed
        return true
    }

    private static func message(_ certificates: [Certificate]) -> [UInt8] {
        precondition(certificates.count <= Limits.renewalsPerMessage)
        var writer = ByteWriter()
        writer.write(MessageKind.certificates.rawValue)
        for certificate in certificates { writer.writeBlob(certificate.encoded) }
        return writer.bytes
    }
}
