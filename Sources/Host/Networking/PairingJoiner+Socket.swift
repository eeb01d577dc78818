public import Pairing
public import Platform
import Primitives

extension PairingJoiner {
    /// Runs the exchange to its end, on a UDP socket of its own.
    public consuming func run() throws(SystemError) -> Outcome {
        var socket = try DatagramSocket(
            binding: PeerAddress(high: 0, low: 0, port: 0), usesNAT64: false)
        let events = try EventLoop(socket)
        while true {
            for datagram in fire(at: SystemClock.now()) {
                socket.send(datagram.bytes, to: datagram.target)
            }
            if let outcome { return outcome }
            if !socket.isHolding { _ = try events.wait(until: nextDeadline) }
            try socket.receive { bytes, source in
                var packet = [UInt8](repeating: 0, count: bytes.count)
                packet.overwrite(from: 0, with: bytes)
                receive(packet, from: source, at: SystemClock.now())
            }
        }
    }
}
