import Glibc
import Platform
import TestProcesses
import TestServer
import Testing

/// Tests users' commands on a machine with the installed service.
@Suite(
    .serialized, .built("bored"),
    .asRoot(if: InstalledService.canBeMade, "iproute2 util-linux"))
struct InstalledServiceTests {
    /// The bytes of a small model file.
    private func model() throws -> [UInt8] {
        let mesh = try ProcessMesh(named: "service")
        return try FileBytes.read(try TinyModelFile().write(in: mesh), limit: 1 << 26)
    }

    private func write(_ bytes: [UInt8], to path: String) {
        let folder = path.split(separator: "/").dropLast().joined(separator: "/")
        unsafe mkdir("/" + folder, 0o700)
        let file = unsafe fopen(path, "w")
        // The count is the buffer's size.
        unsafe fwrite(bytes, 1, bytes.count, file)
        unsafe fclose(file)
    }

    @Test func `commands that read a model find the service's`() throws {
        let service = try InstalledService()
        write(try model(), to: service.home + "/tiny.gguf")
        let run = try service.run(
            #"""
            chown -R ann "$place/home" && chmod 755 /var/lib/bored
            sudo_bored model import "$place/home/tiny.gguf" --name shared --service
            as ann "$bored" model info shared
            as ann "$bored" model plan shared --alone
            as ann "$bored" model info shared --data "$place/home/other" || echo "refused: $?"
            """#)
        #expect(run.code == 0 && run.output.contains("refused: 1"), "\(run.output)")
    }

    @Test func `an owner shares the service's store, and keeps the models from before`() throws {
        let service = try InstalledService()
        write(try model(), to: service.home + "/tiny.gguf")
        let run = try service.run(
            #"""
            chown -R ann "$place/home" && chmod 755 /var/lib/bored && cd "$place/home"
            as ann "$bored" model import tiny.gguf --name old
            sed -i 's/^bored:x:4240:/&ann/' /etc/group
            service node --run always --memory 999T 2> /dev/null &
            until grep -qs boredling /var/lib/bored/node.json; do sleep 0.05; done
            as ann "$bored" list
            as ann "$bored" model info old
            as ann "$bored" pull old
            test -z "$(ls .bored/models/pieces)"
            (umask 077 && as ann "$bored" model import tiny.gguf --name new)
            for name in old new; do service model generate $name --tokens 1 --max-tokens 1; done
            until grep -q '"defaultModel":"new"' /var/lib/bored/node.json; do sleep 0.05; done
            as ann "$bored" rm old new
            echo "left: $(service model list --json | wc -l)"
            mount --bind -o ro /var/lib/bored/models /var/lib/bored/models
            as ann "$bored" model import tiny.gguf || echo "refused: $?"
            as ann "$bored" status || echo "status: $?"
            """#)
        #expect(run.code == 0, "\(run.output)")
        for text in [
            "run: bored pull old", "left: 1", "Read-only file system", "refused: 1",
            "model store: Can't be written", "sudo bored service set --memory SIZE", "status: 1",
        ] { #expect(run.output.contains(text), "\(text) in \(run.output)") }
    }

    @Test func `the service takes a file out of a closed home, serves it, and stays its own`()
        throws
    {
        let service = try InstalledService()
        write(try model(), to: service.home + "/tiny.gguf")
        let run = try service.run(
            #"""
            chown -R ann "$place/home" && chmod 600 "$place/home/tiny.gguf"
            cd "$place/home"
            sudo_bored model import ./tiny.gguf --name mine --service
            echo "others: $(find /var/lib/bored ! -user bored | wc -l)"
            cat /run/systemctl
            as ann "$bored" model list --service || echo "refused: $?"
            # What systemd does with the unit's settings.
            export $(cat /etc/bored/models.env)
            service node --run always --listen 127.0.0.1:0 &
            for _ in $(seq 200); do
                service health --here | grep -q mine && break
                sleep 0.1
            done
            service health --here | grep -q mine && echo "it is served"
            sudo_bored model remove mine --service
            test ! -e /etc/bored/models.env
            echo "BORED_MODELS=boredling" > /etc/bored/node.env
            sudo_bored model get ./tiny.gguf --name mine --service
            """#)
        #expect(run.code == 0, "\(run.output)")
        #expect(run.output.contains("The service now serves this model. Try: bored chat 'mine'"))
        #expect(run.output.contains("others: 0\n"), "\(run.output)")
        #expect(run.output.contains("it is served"), "\(run.output)")
        #expect(run.output.contains("try-restart bored-node.service\n"))
        #expect(run.output.contains("bored model list --service\nrefused: 1\n"))
        #expect(run.output.contains("bored service unset model"), "\(run.output)")
    }

    @Test func `the service's models come from a hub in the name of whoever asks for them`() throws
    {
        let service = try InstalledService()
        let file = try model()
        let entry = #"{"rfilename":"tiny.gguf","size":\#(file.count)}"#
        let server = try TestServer { request in
            request.path.hasPrefix("/api/models/")
                ? TestServer.Reply(#"{"id":"owner/tiny","siblings":[\#(entry)]}"#)
                : TestServer.Reply.file(file, for: request, ["ETag: \"1\""])
        }
        let run = try service.run(
            #"""
            mkdir -p "$place/home/.cache/huggingface"
            echo secret > "$place/home/.cache/huggingface/token"
            chown -R ann "$place/home" && chmod 600 "$place/home/.cache/huggingface/token"
            as ann "$bored" model get owner/tiny --service || echo "refused: $?"
            sudo_bored model get owner/tiny --service --name mine
            echo "others: $(find /var/lib/bored ! -user bored | wc -l)"
            echo "left: $(find "$place/home/.bored" -type f | wc -l)"
            echo "root's: $(find "$place/home" -user root | wc -l)"
            sudo_bored model list --service
            """#, hub: server.address)
        #expect(run.code == 0, "\(run.output)")
        let advice =
            "sudo --preserve-env=HF_ENDPOINT bored model get owner/tiny --service\nrefused: 1"
        #expect(run.output.contains(advice), "\(run.output)")
        #expect(run.output.contains("others: 0\nleft: 0\nroot's: 0\n"), "\(run.output)")
        #expect(run.output.contains("mine "))
        #expect(server.requests.allSatisfy { $0.headers["authorization"] == "Bearer secret" })
        #expect(!server.requests.isEmpty)
    }

    @Test func `the doctor finds the service for everybody, and strangers learn how to join it`()
        throws
    {
        let service = try InstalledService()
        let run = try service.run(
            #"""
            service node --run always 2> /dev/null &
            service serve 2> /dev/null &
            for _ in $(seq 200); do
                service health --here > /dev/null 2>&1 && break
                sleep 0.1
            done
            echo "stranger"
            as ann "$bored" doctor --run always && echo "fine"
            as ann "$bored" counters || echo "refused: $?"
            sed -i 's/^bored:x:4240:/&ann/' /etc/group
            setpriv --reuid ann --regid ann --clear-groups env HOME="$place/home" \
                "$bored" counters || true
            echo "member"
            as ann "$bored" doctor && echo "fine"
            as ann "$bored" model list --data /var/lib/bored
            as ann "$bored" key --data /var/lib/bored || true
            pkill -x bored && sleep 2
            echo "only asks"
            as ann "$bored" doctor --run always && echo "fine"
            """#)
        let parts = run.output.split(separator: "\n", omittingEmptySubsequences: false)
            .split { ["stranger", "member", "only asks"].contains($0) }
            .map { $0.joined(separator: "\n") }
        try #require(parts.count > 2, "\(run.output)")
        for part in parts.suffix(3).prefix(2) {
            #expect(part.contains("node") && part.contains("Responding.\n"), "\(part)")
            #expect(part.contains("Serving API clients and browsers"), "\(part)")
            #expect(part.contains("None known.") && part.contains("\nfine"), "\(part)")
        }
        #expect(run.output.contains("sudo adduser ann bored"), "\(run.output)")
        #expect(run.output.contains("log out and back in"), "\(run.output)")
        #expect(parts[parts.count - 2].contains("boredling"), "\(run.output)")
        #expect(
            run.output.contains("belongs to the user bored: run the command with sudo"),
            "\(run.output)")
        #expect(parts[parts.count - 1].contains("this computer is only a client"), "\(run.output)")
        #expect(parts[parts.count - 1].contains("\nfine"), "\(run.output)")
    }
}
