import Commands
import Discovery
import Primitives
import Testing

/// Tests how `--join` and a saved invitation set the swarm and bootstrap peers.
struct JoiningTests {
    private let invitation = Invitation(
        swarm: "home", addresses: [PeerAddress(192, 0, 2, 7, port: 7_777)])

    private func settings(
        of name: String = "node", _ arguments: [String], kept: String? = nil
    ) throws -> Settings {
        let specification = try #require(Program.specifications.first { $0.name == name })
        return try Settings(
            specification, arguments: arguments,
            environment: { $0 == "HOME" ? "/nowhere" : nil },
            readFile: { path in
                path == "/nowhere/.bored/joined" ? kept.map { Array($0.utf8) } : nil
            })
    }

    private func refusal(_ arguments: [String], kept: String? = nil) -> String? {
        let error = #expect(throws: UsageError.self) {
            try settings(arguments, kept: kept)
        }
        return error?.description
    }

    @Test(arguments: ["node", "prompt", "chat", "serve", "health"])
    func `an invitation stands for its swarm and its nodes`(command: String) throws {
        let joined = try settings(of: command, ["--join", " \"\(invitation.text.uppercased())\" "])
        #expect(joined.string("swarm") == "home")
        #expect(joined.list("peer") == ["192.0.2.7:7777"])
        let more = try settings(of: command, ["--join", invitation.text, "--peer", "a.example:1"])
        #expect(more.list("peer") == ["a.example:1", "192.0.2.7:7777"])
    }

    @Test func `what a node has joined is the swarm of its folder, unless somebody names another`()
        throws
    {
        let node = try settings([], kept: invitation.text + "\n")
        #expect(node.string("swarm") == "home" && node.list("peer") == ["192.0.2.7:7777"])
        // A prompt goes to the local node, not to that node's bootstrap peers.
        let prompt = try settings(of: "prompt", [], kept: invitation.text)
        #expect(prompt.string("swarm") == "home" && prompt.list("peer").isEmpty)
        let other = try settings(["--swarm", "public"], kept: invitation.text)
        #expect(other.string("swarm") == "public" && other.list("peer").isEmpty)
        #expect(
            try settings(["--data", "/other"], kept: invitation.text).string("swarm") == "public")
        #expect(refusal([], kept: "bored")?.contains("/nowhere/.bored/joined") == true)
    }

    @Test func `what is wrong with an invitation is said in a sentence`() {
        let text = invitation.text
        for (line, reason) in [
            ("192.0.2.7:7777", "no word that starts with 'bored'"),
            (String(text.dropLast(9)), "code is incomplete"),
            (String(text.dropLast(9)) + "aaaaaaaaa", "a wrong or missing character"),
        ] { #expect(refusal(["--join", line])?.contains(reason) == true, "\(line)") }
        let conflict = refusal(["--join", text, "--swarm", "office"])
        #expect(conflict?.contains("'home', but --swarm is 'office'") == true)
    }
}
