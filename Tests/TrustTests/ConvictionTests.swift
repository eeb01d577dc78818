import Identity
import Primitives
import Testing
import Trust

struct ConvictionTests {
    private static let (hour, week) = (UInt64(3_600), TrustSettings.banSeconds)
    private let car = NodeID(filled(5))
    private let gateway = NodeID(filled(2))

    private func conviction(
        _ status: Conviction.Status, proof: UInt8 = 1, at seconds: UInt64 = hour,
        isHearsay: Bool = false
    ) -> Conviction {
        var found = Conviction(of: car, proof: Digest(filled(proof)), status: status, at: seconds)
        found.accuser = isHearsay ? gateway : nil
        return found
    }

    private func table(_ all: Conviction...) -> Convictions {
        var convictions = Convictions()
        for conviction in all { convictions.add(conviction) }
        return convictions
    }

    @Test func `a conviction recalls earlier unchecked results, and no others`() {
        let known = table(conviction(.proven))
        #expect(known.recalls(Authorship([car], isChecked: false, at: 5)))
        #expect(!known.recalls(Authorship([car], isChecked: true, at: 5)))
        #expect(!known.recalls(Authorship([gateway], isChecked: false, at: 5)))
        #expect(!known.recalls(resultOf: car, at: Self.hour + TrustSettings.repairSeconds))
    }

    @Test func `another gateway's word recalls nothing until it has been verified`() {
        for status in [Conviction.Status.reported, .accused, .refuted] {
            #expect(!table(conviction(status, isHearsay: true)).recalls(resultOf: car, at: 5))
        }
        #expect(table(conviction(.accused)).recalls(resultOf: car, at: 5))
        #expect(!table(conviction(.accused), conviction(.refuted)).recalls(resultOf: car, at: 5))
    }

    @Test func `a fleet's node gets one chance a week to repair itself`() {
        func ban(after seconds: UInt64, isInFleet: Bool = true) -> UInt64 {
            let second = conviction(.proven, proof: 2, at: Self.hour + seconds)
            return table(conviction(.proven), second).banSeconds(for: second, isInFleet: isInFleet)
        }
        #expect(ban(after: 30) == TrustSettings.repairSeconds)
        #expect(ban(after: Self.hour) == Self.week)
        #expect(ban(after: 2 * Self.week) == TrustSettings.repairSeconds)
        #expect(ban(after: 30, isInFleet: false) == Self.week)
    }

    @Test func `after a false accusation, its sender is ignored for a week`() {
        let known = table(conviction(.refuted, isHearsay: true))
        var next = conviction(.reported, proof: 2, isHearsay: true)
        #expect(!known.wantsProof(of: next, at: 2 * Self.hour))
        #expect(known.wantsProof(of: next, at: 2 * Self.hour + Self.week))
        next.accuser = NodeID(filled(9))
        #expect(known.wantsProof(of: next, at: 2 * Self.hour))
    }

    @Test func `no damaged byte of the file goes unnoticed`() {
        let bytes = table(conviction(.proven)).encoded
        for index in bytes.indices {
            var damaged = bytes
            damaged[index] ^= 1
            #expect((try? Convictions(decoding: damaged)) == nil)
        }
    }

    @Test func `a flood of accusations does not displace a proof, in any order of merging`() throws
    {
        let proven = table(conviction(.proven))
        var flood = Convictions()
        for proof in 2...UInt8(200) {
            flood.add(conviction(.reported, proof: proof, at: 2 * Self.hour, isHearsay: true))
        }
        for (first, second) in [(proven, flood), (flood, proven)] {
            var merged = first
            merged.merge(try Convictions(decoding: second.encoded))
            #expect(merged.provable == [conviction(.proven)] && merged.all.count <= 8)
        }
    }
}

func filled(_ byte: UInt8) -> Bytes32 { Bytes32([UInt8](repeating: byte, count: 32)) }
