public import Identity
public import Primitives
internal import Sessions
internal import Wire

/// Renews fleet certificates over the mesh. A node adopts its own and shows it to its peers, and
/// holds those of absent members until it meets them.
extension Node {
    /// The fleet certificate that this node presents; nil outside a fleet.
    public var ownCertificate: Certificate? { sessions.door?.certificate }

    /// Sends a peer renewed fleet certificates: its own, or those of others for it to pass on.
    public mutating func send(
        _ certificates: [Certificate], to peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        tell(certificates, to: peer, at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    private mutating func tell(
        _ certificates: [Certificate], to peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        precondition(certificates.count <= Limits.certificatesPerMessage)
        var writer = ByteWriter()
        writer.write(MessageKind.certificates.rawValue)
        for certificate in certificates { writer.writeBlob(certificate.encoded) }
        let message = OutgoingMessage(to: peer, priority: .control, bytes: writer.bytes)
        deliver(message, at: now, into: &outbox)
    }

    mutating func receiveCertificates(
        _ bytes: [UInt8], from peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        guard let door = sessions.door else { return }
        var (reader, isHeld) = (ByteReader(bytes.dropFirst()), false)
        for _ in 0..<Limits.certificatesPerMessage {
            guard let renewed = try? Certificate(decoding: reader.readBlob(limit: bytes.count))
            else { break }
            if renewed.member == certificate(of: peer)?.member { sessions.renew(renewed, of: peer) }
            if renewed.member == door.member.id {
                sessions.renew(renewed)
            } else if renewed.member != certificate(of: peer)?.member {
                isHeld = hold(renewed, door) || isHeld
            }
        }
        if let own = ownCertificate, own != door.certificate {
            emit(.keepCertificate(own))
            // Peers would otherwise end their sessions when the old certificate expires.
            for other in sessions.establishedPeers {
                tell([own], to: other, at: now, into: &outbox)
            }
        }
        for other in sessions.establishedPeers where isHeld {
            passOnRenewal(to: other, at: now, into: &outbox)
        }
    }

    /// Keeps another fleet member's renewed certificate, and returns whether it is new.
    private mutating func hold(_ renewed: Certificate, _ door: FleetAdmission) -> Bool {
        let old = heldRenewals[renewed.member]
        guard !renewed.isEnrolled, old.map(renewed.renews) ?? true, door.accepts(renewed) else {
            return false
        }
        if old == nil, heldRenewals.count == Limits.heldCertificateCount {
            let oldest = heldRenewals.values.min { $0.until < $1.until }
            heldRenewals[oldest?.member ?? renewed.member] = nil
        }
        heldRenewals[renewed.member] = renewed
        return true
    }

    /// Sends a connected peer its renewed fleet certificate, if this node has a newer one than the
    /// peer presented. Nodes and clients that share a member renew each other in this way.
    mutating func passOnRenewal(to peer: NodeID, at now: Instant, into outbox: inout Outbox) {
        guard let presented = certificate(of: peer),
            let renewed = [ownCertificate, heldRenewals[presented.member]]
                .first(where: { $0?.renews(presented) == true }) ?? nil
        else { return }
        tell([renewed], to: peer, at: now, into: &outbox)
    }
}
