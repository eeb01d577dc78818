import APIServer
import Gateway
import Glibc
import JSON
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// A runner of model actions whose `bored` is a shell script that logs its arguments.
private final class ScriptedActions {
    let actions: ModelActions
    private let place: TemporaryDirectory

    init(isAlone: Bool = false, hasChosenMesh: Bool = true, _ script: String) throws {
        let place = try TemporaryDirectory(prefix: "bored-actions")
        let program = place.path + "/bored"
        let text = "#!/bin/sh\ncd \(place.path)\necho \"$BORED_SWARM $*\" >> calls\n\(script)\n"
        try TestProcess.writeScript(text, to: program)
        actions = ModelActions(
            program: program, options: ["BORED_SWARM=home"],
            store: ModelStore(path: place.path + "/models"), isAlone: isAlone,
            hasChosenMesh: { hasChosenMesh })
        self.place = place
    }

    deinit { actions.finish() }

    var calls: [Substring] { (Files.text(place.path + "/calls") ?? "").split(separator: "\n") }

    /// Creates a file that the script waits for.
    func release(_ name: String) throws { try Files.write([], to: place.path + "/" + name) }

    /// Waits until the action's progress satisfies `isWanted`, by default until it has ended.
    func progress(until isWanted: (JSONValue) -> Bool = { $0["state"] != .string("running") })
        throws -> JSONValue
    {
        try eventually(within: .seconds(20), showing: actions.status) { () -> JSONValue? in
            let action = try JSONValue(parsing: Array(actions.status.utf8))["action"]
            return action.flatMap { isWanted($0) ? $0 : nil }
        }
    }
}

/// Tests how the API server runs downloads, loads and unloads as child processes.
@Suite struct ModelActionTests {
    private let fetch = ModelAction.fetch(source: "a/b:Q8_0", name: nil)

    @Test func `a download is not loaded where strangers could then use it`() throws {
        let runner = try ScriptedActions(hasChosenMesh: false, #"echo '{"name":"small"}'"#)
        try runner.actions.begin(fetch)
        #expect(try runner.progress()["state"]?.string == "done")
        #expect(runner.calls.count == 1)
    }

    @Test func `a fetch reports its bytes, then loads the model that it stored`() throws {
        let runner = try ScriptedActions(
            """
            if [ $2 = get ]; then
                printf '{"progress":{"bytes":5,'; sleep 0.02; echo '"totalBytes":9}}'
                echo 'Warning: too large.' >&2
                until [ -e fetched ]; do sleep 0.01; done
                echo '{"name":"small","layers":4,"bytes":7}'
            else
                echo '{"model":"small","layers":4,"loadedLayers":1,"loaded":false}'
                until [ -e loaded ]; do sleep 0.01; done
            fi
            """)
        #expect(runner.actions.status == #"{"action":null}"#)
        try runner.actions.begin(fetch)
        let fetching = try runner.progress { $0["bytes"] != nil && $0["warnings"] != .array([]) }
        #expect(fetching["bytes"]?.integer == 5 && fetching["totalBytes"]?.integer == 9)
        let second = #expect(throws: GatewayError.self) { try runner.actions.begin(fetch) }
        #expect(second?.kind.status == 429)
        try runner.release("fetched")
        let loading = try runner.progress { $0["loadedLayers"]?.integer == 1 }
        #expect(loading["step"]?.string == "load" && loading["model"]?.string == "small")
        try runner.release("loaded")
        #expect(try runner.progress()["state"]?.string == "done")
        try runner.actions.begin(.unload(model: "small"))
        #expect(try runner.progress()["state"]?.string == "done")
        #expect(
            runner.calls == [
                "home model get --json --progress -- hf://a/b:Q8_0",
                "home model load --json --no-pin --wait=10 -- small",
                "home model unload --json -- small",
            ])
    }

    @Test func `a server without a mesh only fetches`() throws {
        let runner = try ScriptedActions(isAlone: true, #"echo '{"name":"my model"}'"#)
        try runner.actions.begin(.fetch(source: "a/b", name: "my model"))
        #expect(try runner.progress()["state"]?.string == "done")
        #expect(throws: GatewayError.self) { try runner.actions.begin(.load(model: "small")) }
        #expect(runner.calls == ["home model get --json --progress --name=my model -- hf://a/b"])
    }

    @Test func `a failure is reported in the command's words, however much it printed`() throws {
        let runner = try ScriptedActions(
            """
            head -c 300000 /dev/zero; yes '1%, slow' | head -n 30000 >&2
            [ $BORED_CHILD_OF_SERVER ] || exit 1
            printf '%s\\n' '{"error":"No such model.\\nCheck its name."}' 'bored: a note' >&2
            exit 1
            """)
        try runner.actions.begin(fetch)
        let end = try runner.progress()
        #expect(end["state"]?.string == "failed" && runner.calls.count == 1)
        #expect(end["error"]?.string == "No such model.\nCheck its name.")
    }

    @Test func `a command that dies without a word is reported by its exit code`() throws {
        let runner = try ScriptedActions("kill -9 $$")
        try runner.actions.begin(.load(model: "small"))
        let error = try runner.progress()["error"]?.string
        #expect(error == "bored model load ended with exit code 137.")
    }

    @Test(arguments: ["", "trap '' TERM"])
    func `a canceled command ends, even if it ignores the request`(setup: String) throws {
        let runner = try ScriptedActions(
            "\(setup)\necho \"{\\\"progress\\\":{\\\"bytes\\\":$$}}\"; exec sleep 60")
        try runner.actions.begin(fetch)
        let child = try #require(try runner.progress { $0["bytes"] != nil }["bytes"]?.integer)
        runner.actions.cancel()
        #expect(try runner.progress()["state"]?.string == "canceled")
        #expect(!Files.isDirectory("/proc/\(child)") && runner.calls.count == 1)
    }

    @Test func `a model name never stands for a file in the working directory`() throws {
        let runner = try ScriptedActions("")
        #expect(throws: GatewayError.self) { try runner.actions.begin(.load(model: ".")) }
    }

    @Test func `a child ends when its parent's descriptors close, as on a crash`() throws {
        func start() throws -> pid_t? {
            let child = try SupervisedProcess(
                path: "/bin/sh", arguments: ["-c", "printf $$; exec /bin/sleep 20"], environment: []
            )
            return pid_t(String(decoding: child.read(patience: .seconds(20)).output, as: UTF8.self))
        }
        #expect(try #require(try start()).exitSignal == SIGIO)
    }

    @Test func `the owner token is private, and is found only for its own address`() throws {
        let place = try TemporaryDirectory(prefix: "bored-token")
        let (own, service) = (place.path + "/own", place.path + "/service")
        for folder in [own, service] { try Files.makeDirectory(folder) }
        let (stale, token) = (OwnerToken(), OwnerToken())
        let local = PeerAddress(127, 0, 0, 1, port: 7777)
        try stale.publish(in: own, for: [local], isForGroup: false)
        let staleFile = own + "/owner-token-127.0.0.1-7777"
        #expect(Files.permissions(staleFile)?.mode == 0o600)
        try TestProcess.run("/usr/bin/touch", ["-d", "yesterday", staleFile])
        let all = [PeerAddress(0, 0, 0, 0, port: 7777)]
        try token.publish(in: service, for: all, isForGroup: true)
        #expect(Files.permissions(service + "/owner-token-0.0.0.0-7777")?.mode == 0o640)
        #expect(OwnerToken.find(for: local, in: [own, service]) == token.text)
        for other in [PeerAddress(192, 0, 2, 7, port: 7777), PeerAddress(127, 0, 0, 1, port: 80)] {
            #expect(OwnerToken.find(for: other, in: [own, service]) == nil)
        }
        stale.withdraw(in: service, for: all)
        #expect(Files.list(service).count == 1)
        token.withdraw(in: service, for: all)
        #expect(Files.list(service).isEmpty)
    }

    @Test func `suggestions count the circle's memory and never a stranger's`() throws {
        let text = """
            [{"id":"own","memoryMebibytes":3000},
             {"id":"a","name":"laptop","presence":"paused","memoryMebibytes":2000},
             {"id":"b","name":"desk","memoryMebibytes":4000},
             {"id":"c","name":"gone","presence":"leaving","memoryMebibytes":4000},
             {"id":"stranger","memoryMebibytes":900000}]
            """
        let nodes = try #require(try JSONValue(parsing: Array(text.utf8)).array)
        let pooled = ModelBudget(nodes: nodes, localNode: "own", machineByteCount: 8 << 30)
        #expect((pooled.mebibyteCount, pooled.computerCount, pooled.isLocal) == (9_000, 3, false))
        // The owner's limit counts, however much memory the computer has.
        #expect(ModelBudget(nodes: nodes, localNode: "own", machineByteCount: 32 << 30) == pooled)
        let large = ModelBudget(nodes: nodes, localNode: nil, machineByteCount: 32 << 30)
        #expect((large.mebibyteCount, large.computerCount, large.isLocal) == (24_576, 1, true))
    }
}

extension pid_t {
    /// Waits for the child process with this ID, and returns the signal that ended it, or 0.
    fileprivate var exitSignal: CInt {
        var status: CInt = 0
        // `status` is a local variable.
        while unsafe waitpid(self, &status, 0) < 0, errno == EINTR {}
        return status & 0x7F
    }
}
