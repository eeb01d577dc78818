import Downloads
import Gateway
import JSON
import Platform
import Primitives
import Synchronization

/// Answers the web UI's questions about Hugging Face, each on a thread of its own, because the hub
/// can take long.
final class HubQueries: Sendable {
    private static let runningLimit = 4
    private static let planTime = Interval.minutes(3)

    private let command: ChildCommand
    private let isAlone: Bool
    private let runningCount = Atomic(0)

    init(command: ChildCommand, isAlone: Bool) { (self.command, self.isAlone) = (command, isAlone) }

    /// Called on the server's thread only.
    func begin(
        _ query: HubQuery,
        complete: @escaping @Sendable (Result<GatewayReply, GatewayError>) -> Void
    ) throws(GatewayError) {
        guard runningCount.load(ordering: .relaxed) < Self.runningLimit else {
            throw .tooManyRequests
        }
        let thread = try? PlainThread(name: "bored-hub") { [self] in
            let result = Result {
                switch query {
                case .search(let words): try search(words)
                case .plan(let source): try plan(source)
                }
            }
            runningCount.subtract(1, ordering: .relaxed)
            complete(
                result.map { GatewayReply(body: $0) }.mapError {
                    GatewayError(.unavailable, "\($0)")
                })
        }
        guard let thread else { throw .tooManyRequests }
        runningCount.add(1, ordering: .relaxed)
        thread.detach()
    }

    private func search(_ words: String) throws -> String {
        let found = try HubMatch.find(words, environment: environmentValue).map { match in
            var object = JSONLine()
            object.add("repository", match.repository)
            object.add("downloads", match.downloadCount)
            return object
        }
        var line = JSONLine()
        line.add("models", found)
        return line.text
    }

    private func plan(_ source: String) throws -> String {
        let arguments =
            ["model", "plan", "--json", "hf://" + source] + (isAlone ? ["--alone"] : [])
        let outcome = try command.run(arguments, limit: Self.planTime)
        guard let plan = outcome.json else {
            throw DataError(outcome.message ?? "Hugging Face is too slow.")
        }
        return JSONText.of(plan)
    }
}
