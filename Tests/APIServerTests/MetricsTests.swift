import APIServer
import Chats
import Gateway
import Glibc
import Identity
import JSON
import MeshNode
import MeshSession
import Networking
import Platform
import Policies
import Primitives
import Sensors
import TaskRunning
import Testing

/// Tests the Prometheus metrics.
struct MetricsTests {
    private func at(_ milliseconds: Int) -> Instant { .origin + .milliseconds(milliseconds) }

    private func began(_ answer: Int = 0, model: String = "tiny", prompt: Int = 7) -> AnswerEvent {
        let traits = ModelTraits(
            name: model, digest: "", contextLength: 64, isEncoder: false, byteCount: 0,
            chatTemplate: nil)
        return .began(
            answer: answer, AnswerBeginning(model: traits, promptTokenCount: prompt, seed: 1))
    }

    private func ended(answer: Int = 0, _ reason: AnswerEnd.Reason, tokens: Int) -> AnswerEvent {
        .ended(
            answer: answer,
            AnswerEnd(
                reason: reason, tokenCount: tokens, firstTokenMicroseconds: 0,
                decodeMicroseconds: 0,
                drafts: DraftReport(draftedCount: 2, acceptedCount: 1, wastedCount: 1, speedup: 1)))
    }

    private func lines(_ metrics: ServiceMetrics) -> Set<Substring> {
        var text = MetricsText()
        metrics.write(to: &text)
        return Set(text.text.split(separator: "\n"))
    }

    @Test func `an answer is counted from its request to its end`() {
        var metrics = ServiceMetrics()
        metrics.asked(request(1), at: at(0))
        #expect(lines(metrics).contains("bored_num_requests_waiting 1"))
        metrics.note(began(), of: request(1), at: at(50))
        #expect(lines(metrics).contains("bored_num_requests_running{model_name=\"tiny\"} 1"))
        metrics.note(.text(answer: 0, "a", []), of: request(1), at: at(90))
        metrics.note(.text(answer: 0, "b", []), of: request(1), at: at(120))
        metrics.note(.repaired(answer: 0), of: request(1), at: at(125))
        // Two tokens arrived in one chunk.
        metrics.note(ended(.length, tokens: 3), of: request(1), at: at(400))
        metrics.closed(request(1), at: at(500))
        metrics.closed(request(1), at: at(600))
        let expected: Set<Substring> = [
            "bored_num_requests_waiting 0", "bored_num_requests_running{model_name=\"tiny\"} 0",
            "bored_prompt_tokens_total{model_name=\"tiny\"} 7",
            "bored_spec_decode_num_draft_tokens_total{model_name=\"tiny\"} 2",
            "bored_spec_decode_num_accepted_tokens_total{model_name=\"tiny\"} 1",
            "bored_generation_tokens_total{model_name=\"tiny\"} 3", "bored_mends_total 1",
            "bored_request_success_total{model_name=\"tiny\",finished_reason=\"length\"} 1",
            "bored_request_success_total{model_name=\"tiny\",finished_reason=\"abort\"} 0",
            "bored_time_to_first_token_seconds_bucket{model_name=\"tiny\",le=\"0.08\"} 0",
            "bored_time_to_first_token_seconds_bucket{model_name=\"tiny\",le=\"0.1\"} 1",
            "bored_time_to_first_token_seconds_bucket{model_name=\"tiny\",le=\"+Inf\"} 1",
            "bored_inter_token_latency_seconds_sum{model_name=\"tiny\"} 0.03",
            "bored_e2e_request_latency_seconds_count{model_name=\"tiny\"} 1",
            "# TYPE bored_e2e_request_latency_seconds histogram",
        ]
        #expect(expected.subtracting(lines(metrics)) == [])
    }

    @Test func `a client that leaves takes all of its answers off the gauges`() {
        var metrics = ServiceMetrics()
        metrics.asked(request(1), answerCount: 3, at: at(0))
        metrics.note(began(0), of: request(1), at: at(1))
        metrics.note(began(1), of: request(1), at: at(1))
        metrics.note(ended(answer: 1, .stop, tokens: 1), of: request(1), at: at(2))
        // Events for unknown or finished responses are ignored.
        metrics.note(began(9), of: request(1), at: at(2))
        metrics.note(began(1), of: request(1), at: at(2))
        metrics.closed(request(1), at: at(3))
        metrics.note(began(0), of: request(1), at: at(4))
        let expected: Set<Substring> = [
            "bored_num_requests_waiting 0", "bored_num_requests_running{model_name=\"tiny\"} 0",
            "bored_request_success_total{model_name=\"tiny\",finished_reason=\"stop\"} 1",
            "bored_request_success_total{model_name=\"tiny\",finished_reason=\"abort\"} 1",
        ]
        #expect(expected.subtracting(lines(metrics)) == [])
    }

    @Test func `names of many models end up in one line, and odd ones are escaped`() {
        var metrics = ServiceMetrics()
        for number in 0..<Limits.metricsModelCount + 5 {
            let id = ClientRequestID(number: UInt64(number))
            metrics.asked(id, at: at(0))
            metrics.note(began(model: "a\"\\\n\(100 + number)"), of: id, at: at(0))
        }
        let running = lines(metrics).filter { $0.hasPrefix("bored_num_requests_running{") }
        #expect(running.count == Limits.metricsModelCount + 1)
        #expect(running.contains("bored_num_requests_running{model_name=\"other\"} 5"))
        #expect(running.contains(#"bored_num_requests_running{model_name="a\"\\\n100"} 1"#))
    }

    /// Every string in a JSON document, at any depth.
    private func strings(in value: JSONValue) -> [String] {
        if let text = value.string { return [text] }
        return (value.array ?? value.object?.values ?? []).flatMap { strings(in: $0) }
    }

    @Test func `batches report what remains and its time, without an earlier run's results`() {
        let (metrics, start) = (BatchMetrics(), Instant.origin + .seconds(1))
        var progress = RunProgress(taskCount: 100, resumedCount: 40, at: start)
        func lines(after seconds: Int) -> [Substring] {
            var text = MetricsText()
            metrics.write(to: &text, at: start + .seconds(seconds))
            return text.text.split(separator: "\n").filter { !$0.hasPrefix("#") }
        }
        metrics.update(progress, of: "batch")
        #expect(!lines(after: 0).contains { $0.hasPrefix("bored_batch_remaining_seconds") })
        for second in 1...20 {
            progress.add(succeeded: second > 2, at: start + .seconds(second))
            metrics.update(progress, of: "batch")
        }
        #expect(
            lines(after: 20) == [
                #"bored_batches{state="running"} 1"#, #"bored_batches{state="queued"} 0"#,
                #"bored_batch_requests_total{result="completed"} 18"#,
                #"bored_batch_requests_total{result="failed"} 2"#,
                "bored_batch_remaining_requests 40", "bored_batch_remaining_seconds 40",
            ])
        metrics.remove("batch")
        #expect(lines(after: 21).contains("bored_batch_remaining_requests 0"))
    }

    @Test func `the dashboard shows only metrics that exist`() throws {
        var text = MetricsText()
        ServiceMetrics().write(to: &text)
        BatchMetrics().write(to: &text, at: .origin)
        text.add(HealthReport())
        text.add(MemberStatus())
        let node = Node(
            keys: NodeKeys(onlySigningWith: .zero), addresses: [],
            settings: NodeSettings(swarm: SwarmKey(name: "metrics"), firstSequence: 1),
            entropy: .zero, seed: 1, at: .origin)
        text.add(node.metrics.modules)
        var energy = EnergyCounters()
        (energy.positions, energy.millijoules) = (1, 1)
        text.add(energy, price: 1)
        text.add([ModuleCounters("socket", DatagramSocket.Counters())])
        let known = Set(
            text.text.split(separator: "\n").filter { $0.hasPrefix("# TYPE ") }
                .map { String($0.split(separator: " ")[2]) })
        // Resolve symbolic links, because some builds see the sources through one.
        let sources = unsafe realpath(#filePath, nil)
        defer { unsafe free(sources) }
        let own = try unsafe String(cString: #require(sources))
        let folder = own.split(separator: "/").dropLast(3).joined(separator: "/")
        let path = "/\(folder)/Packaging/grafana/boredmesh.json"
        let dashboard = try JSONValue(parsing: try FileBytes.read(path))
        let names = strings(in: dashboard).flatMap { $0.matches(of: /bored_[a-z0-9_]+/) }
            .map { String($0.output).replacing("_bucket", with: "") }
        #expect(names.count > 20 && Set(names).subtracting(known) == [])
    }
}

private func request(_ number: UInt64) -> ClientRequestID { ClientRequestID(number: number) }
