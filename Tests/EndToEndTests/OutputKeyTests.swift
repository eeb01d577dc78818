import JSON
import Primitives
import TestProcesses
import Testing

/// Pins the JSON keys that other programs rely on. Never remove one, and add new ones here.
@Suite(.serialized, .built("bored")) struct OutputKeyTests {
    private static let counters = [
        "socket": """
        received receivedByteCount receivedInGroups sent sentByteCount oversized blocked
        unreachable
        """,
        "pairing": "offers granted wrongGuesses dropped",
        "sessions": """
        packetsReceived packetsSent bytesReceived bytesSent messagesSent messagesReceived
        messagesCompressed handshakesStarted handshakesAnswered sessionsEstablished
        sessionsClosed rekeys pathsChanged cookiesSent cookiesReceived packetsLost probes
        spuriousFragments introductionsSent droppedUnknownKind droppedWrongSize
        droppedWrongMAC droppedRateLimited droppedUnauthentic droppedWrongRecord
        droppedReplayed droppedUnknownIndex droppedExpiredKey droppedOtherSwarm
        droppedUnasked droppedMalformed droppedOverLimit droppedTableFull droppedOutboxFull
        droppedCrossing packetsRelayed parityPacketsSent packetsRecovered
        """,
        "kademlia": """
        requestsSent requestsAnswered requestsMissed requestsServed requestsRefused
        lookupsFinished lookupsCutShort strangersAsked hopCount messagesMalformed
        repliesUnexpected messagesOfStrangers recordsForged recordsMisplaced
        recordsOfOurselves recordsTransient recordsUnreachable recordsConflicting adsForged
        adsStored adsRefused entriesAdmitted entriesDropped entriesRefused
        """,
        "gossip": """
        received sent sentByteCount malformed forged ignored flooded stale ownStatesEchoed
        transientRefused unsolicited statesRefused statesAdopted statesExpired
        signaturesChecked probesSent probesMissed suspicions refutations downs stalls
        """,
        "shards": """
        chunksServed chunksFetched bytesServed bytesFetched requestsRefused refusalsMet
        requestsMissed messagesMalformed repliesUnexpected wrongAnswers offersDropped
        """,
        "pipelines": """
        malformed unsigned unknownRequests wrongSender stagesOpened stagesRefused stepsRun
        stepsRefused stagesExpired oldRows rowsNamed namesUnknown stagesLost stagesRevived
        requestsMended requestsRewound handoffs cacheBytesGiven cacheBytesTaken ordersAccepted
        tokensGenerated
        """,
        "node": """
        unknownKinds lettersWithoutRecord lettersRefused malformedChannelMessages overdrawn
        notesLeftOut
        """,
        "sent": """
        kademlia gossip shards pipelines reachability circle accounting policies tasks
        """,
        "accounting": """
        tokens milliunits confirmedMilliunits claimsSent vouchersSigned signedMilliunits
        claimsReduced requestsStopped rejected vouchersDropped
        """,
        "policies": "adopted malformed forged",
        "tasks": "run stopped gaveUp refused offered duplicated checked wrongResults malformed "
            + "moved referrals failedReferrals forwardedBytes",
        "rendezvous": "queries timeouts malformed announcements",
        "groups": "exchanges outputsReceived outputsTakenOver wrongResults malformed",
        "engine": """
        batchesRun rowsRun rowsShared rowsRestored batchesHeld stepsGivenUp
        """,
        "energy": "positions busyMilliseconds millijoules",
    ]

    private func words(_ text: String) -> Set<String> {
        Set(text.split { $0.isWhitespace }.map(String.init))
    }

    /// The last line of JSON that a command wrote.
    private func object(_ run: TestProcess.Outcome) throws -> JSONObject {
        let line = try #require(
            run.output.split(separator: "\n").last { $0.hasPrefix("{") }, "\(run.output)")
        return try #require(try JSONValue(parsing: Array(line.utf8)).object)
    }

    @Test func `counters and objects have the names that they always had`() throws {
        let mesh = try ProcessMesh(named: "keys")
        try mesh.start(0)
        let peer = try mesh.address(0)
        let health = try mesh.health(of: peer) { $0.code == 0 }
        #expect(
            Set(try object(health).keys)
                == words("nodeCount idleCount nodeCountEstimate complete nodes models"))
        let data = ["--data", mesh.data(0)]
        let counters = try object(mesh.run(["counters", "--all", "--json"] + data))
        #expect(Set(counters.keys) == Set(Self.counters.keys))
        for (module, names) in Self.counters {
            #expect(Set(counters[module]?.object?.keys ?? []) == words(names), "\(module)")
        }
        #expect(
            Set(try object(mesh.run(["presence", "--json"] + data)).keys)
                == words("presence seconds signals reasons"))
        #expect(
            Set(try object(mesh.prompt("Hello!", through: peer)).keys)
                == words(
                    "text ids promptIds finish seed activations kvCache model modelDigest chain "
                        + "stats")
        )
        #expect(
            Set(try object(mesh.run(["model", "info", "boredling", "--json"] + data)).keys)
                == words(
                    """
                    name architecture parameters quantisation layers hiddenSize heads keyValueHeads
                    headSize feedForwardSize vocabulary context window experts usedExperts
                    denseLayers denseFeedForwardSize endsBytes layerBytes
                    cacheBytesPer1kPositions license advisedSampling acceptsImages ropeBase
                    """))
    }
}
