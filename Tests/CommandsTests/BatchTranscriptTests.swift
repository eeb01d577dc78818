import Commands
import Gateway
import Testing

/// Tests the comparison of two chains' responses in a batch.
struct BatchTranscriptTests {
    private func transcript(
        _ parts: [String], tokenCount: Int = 3, after microseconds: UInt64 = 5
    ) -> BatchTranscript {
        var transcript = BatchTranscript()
        for part in parts { transcript.add(.text(answer: 0, part, [])) }
        #expect(transcript.endCount == 0)
        transcript.add(.repaired(answer: 0))
        let end = AnswerEnd(
            reason: .stop, tokenCount: tokenCount, firstTokenMicroseconds: microseconds,
            decodeMicroseconds: microseconds)
        transcript.add(.ended(answer: 0, end))
        #expect(transcript.endCount == 1)
        return transcript
    }

    @Test func `two chains agree whatever their pace, and differ by a single character`() {
        let one = transcript(["A car", " stands."])
        #expect(one.agrees(with: transcript(["A ", "car stands."], after: 900)))
        #expect(!one.agrees(with: transcript(["A cat", " stands."])))
        #expect(!one.agrees(with: transcript(["A car", " stands."], tokenCount: 4)))
    }
}
