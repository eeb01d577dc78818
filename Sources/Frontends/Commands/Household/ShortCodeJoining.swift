import Discovery
import Identity
import Networking
import Pairing
import Platform
import Primitives
import Runtime
import Store

/// Gets the long code behind a short one from the inviting computer.
enum ShortCodeJoining {
    /// For how long new searches begin, unless the user says. It is enough for two.
    private static let searchTime = Interval.seconds(6)
    private static let longCode = "use the long code that bored invite shows"
    private static let newCode = "Get a new one with bored invite."

    /// Uses up a short code.
    ///
    /// - Parameter fleet: The fleet that this computer may not just leave, if any.
    static func redeem(_ code: ShortCode, stayingIn fleet: Swarm?, _ settings: Settings) throws
        -> Invitation
    {
        guard try settings.localNodeControl().listedCode(of: code) == nil else {
            throw CommandError("This code was made here. Run the command on the other computer.")
        }
        let named = settings.typedNames.contains(.peer) ? try settings.contacts() : nil
        guard named != nil || Settings.allowsLocalDiscovery else {
            throw CommandError(
                "A short code needs local discovery, which BORED_NO_LOCAL_DISCOVERY turns off. "
                    + "Name the inviting computer with --peer, or \(longCode).")
        }
        let end =
            SystemClock.now() + (settings.isSet(.wait) ? try settings.seconds(.wait) : searchTime)
        var (outcome, hasCandidates) = (PairingJoiner.Outcome.notFound, false)
        repeat {
            let candidates = named ?? LocalNetwork.allNodes(limit: Limits.pairingCandidateCount)
            // Without a network, the search returns at once.
            if candidates.isEmpty, !LocalNetwork.isAvailable { break }
            if candidates.isEmpty { continue }
            hasCandidates = true
            outcome = try PairingJoiner(
                code, candidates: candidates, requiredSwarm: fleet?.key,
                seed: Bytes32(SystemEntropy.bytes(32)), at: SystemClock.now()
            ).run()
        } while outcome == .notFound && SystemClock.now() < end
        guard hasCandidates else {
            throw CommandError(
                "No other computer responds on this network. If the inviting one is elsewhere, or "
                    + "the network filters multicast, \(longCode).")
        }
        return try invitation(from: outcome)
    }

    private static func invitation(from outcome: PairingJoiner.Outcome) throws -> Invitation {
        let reason: String
        switch outcome {
        case .granted(let payload, let address):
            guard var code = try? Invitation(decoding: payload), code.isHome,
                case .enrollment = code.kind
            else {
                reason = "This version can't use the invitation. Update it, and invite again."
                break
            }
            // The inviter may not know this address of its own, as behind a forwarded port.
            if !code.addresses.contains(address), !address.isLoopback, !address.isIPv6LinkLocal {
                code.addresses.insert(address, at: 0)
            }
            return code
        case .otherSwarm: throw JoinCommand.inAnotherFleet
        case .refused(.wrong):
            reason =
                "This code is wrong. Check its digits and try again; "
                + "\(Limits.pairingGuessCount) wrong tries end it."
        case .refused(.locked):
            reason = "This code has ended after \(Limits.pairingGuessCount) wrong tries. \(newCode)"
        case .refused(.used):
            reason =
                "This code was already used, and admits only one computer. \(newCode) If none of "
                + "yours has used it, see bored fleet list there."
        case .refused(.withdrawn): reason = "This code was revoked. \(newCode)"
        case .notFound:
            reason =
                "No computer on this network offers this code. It may be mistyped. If it is older "
                + "than \(PairingSettings.offerMinutes) minutes, or the inviting node has "
                + "restarted, get a new one. If that computer is elsewhere or behind a firewall, "
                + "\(longCode)."
        case .contested:
            reason =
                "More than one computer on this network claims this code, so it was not tried. "
                + "Get a new one with bored invite. If this happens again, \(longCode)."
        case .unconfirmed:
            reason =
                "The inviting computer did not finish pairing. Try again, or \(longCode)."
        }
        throw CommandError(reason)
    }
}

extension Settings {
    /// The control socket of the data directory's running node, or else of the installed one.
    func localNodeControl() throws -> ControlClient {
        let directory = try dataDirectory()
        return directory.isDefault && directory.runningNode() == nil
            ? .service : ControlClient(path: directory.path)
    }

    /// The ID of the long code behind a short one that this computer has made.
    func listedCode(of code: ShortCode) throws -> NodeID {
        guard let id = try localNodeControl().listedCode(of: code) else {
            throw CommandError(
                "This computer has no such short code. Use its name from bored fleet list.")
        }
        return id
    }
}
