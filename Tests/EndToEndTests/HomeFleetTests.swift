import TestProcesses
import Testing

/// The everyday commands, with nodes that were started by hand in a network of their own.
@Suite(.serialized, .built("bored"), .asRoot(if: InstalledService.canBeMade, "iproute2 util-linux"))
struct HomeFleetTests {
    /// Runs a script after `desk` has invited `laptop`. By default, the model in `$file` needs
    /// both.
    private func run(memory: String = "3M", _ script: String, prints texts: [String]) throws {
        let mesh = try ProcessMesh(named: "home")
        let file = try TinyModelFile(layerCount: 6, innerSize: 2_048).write(in: mesh)
        let beginning = #"""
            rmdir /var/lib/bored
            file=\#(file)
            desk() { BORED_DATA=/run/desk "$bored" "$@"; }
            laptop() { BORED_DATA=/run/laptop "$bored" "$@"; }
            await() { until "${@:2}" 2>&1 | grep -E "$1"; do sleep 0.1; done; }
            start() {
                "$bored" node --data /run/$1 --name $1 --listen 0.0.0.0:$2 --memory \#(memory) \
                    --threads 1 2> /run/$1.log &
                await boredling cat /run/$1/node.json
            }
            start desk 7001
            start laptop 7002
            pid=$!
            code=$(desk invite)
            laptop join $(fold -w 60 <<< "$code")

            """#
        let run = try InstalledService().run(beginning + script)
        #expect(run.code == 0, "\(run.output)")
        for text in texts { #expect(run.output.contains(text), "\(text) in \(run.output)") }
        withExtendedLifetime(mesh) {}
    }

    @Test func `a model is listed, run and deleted from the computer that lacks it`() throws {
        try run(
            #"""
            laptop model import "$file" --name wide
            await 'wide .* not loaded' desk list
            desk prompt Hi --raw --model WIDE:latest --max-tokens 1 --wait 60
            await wide desk ps
            desk show wide
            kill $pid && wait $pid
            await 'stored on laptop, which is offline' desk status
            desk status > /dev/null || echo "status: $?"
            desk rm wide nonsense || desk rm wide
            start laptop 7002
            while laptop model list | grep -q wide; do sleep 0.1; done
            echo "left: $(desk model list | grep -c wide)"
            laptop model import "$file" --name wide
            desk prompt Hi --raw --model wide --max-tokens 1 --wait 60
            """#,
            prints: [
                "now in the fleet, with desk.", "desk (in part), laptop", "status: 1",
                "has 'nonsense'",
                "laptop is offline, and will delete", "left: 0",
            ])
    }

    @Test func `a model of Ollama's runs by its name, also beside a directory of that name`() throws
    {
        try run(
            #"""
            export OLLAMA_MODELS=/run/ollama HF_HUB_OFFLINE=1
            mkdir -p /run/ollama/{blobs,manifests/registry.example/library/wide} /run/wide:1b
            layer() {
                hash=$(sha256sum < $2 | cut -c-64) && cp $2 /run/ollama/blobs/sha256-$hash
                echo '{"mediaType":"application/vnd.ollama.image.'$1'","digest":"sha256:'$hash'"}'
            }
            create() {
                echo "$1" > /run/params
                echo "{\"layers\":[$(layer model $file),$(layer params /run/params)]}" \
                    > /run/ollama/manifests/registry.example/library/wide/1b
            }
            create '{}'
            echo >> /run/ollama/blobs/sha256-$(sha256sum < $file | cut -c-64)
            laptop pull wide:1b 2>&1 || true
            create '{"top_k":3,"stop":["x"]}'
            laptop run wide:1b Hi --max-tokens 1 --wait 60 < /dev/null
            laptop pull wide:1b
            await wide:1b desk list
            cd /run && desk prompt Hi --raw --model wide:1b --max-tokens 1 --wait 60
            await '"top_k":3' desk show wide:1b
            create '{"repeat_penalty":1.5}'
            laptop pull wide:1b
            await '"repetition_penalty":1.5' desk show wide:1b
            """#,
            prints: ["Importing Ollama's copy", "wide:1b is damaged", ": up to date"])
    }

    @Test func `a pinned model runs after the computer that imported it has gone`() throws {
        try run(
            memory: "30M",
            #"""

            laptop model import "$file" --name small
            laptop model load small
            await 'stored on +desk, laptop' laptop show small
            kill $pid && wait $pid
            desk prompt Hi --raw --model small --max-tokens 1
            await 'desk +ready' laptop status
            mkdir -p /run/desk/downloads/streams
            desk list
            """#, prints: ["rm -r /run/desk/downloads)"])
    }

    @Test func `a load that fails leaves no pin, and a computer is revoked by its name`() throws {
        try run(
            #"""
            desk model import "$file" --name wide
            laptop pause
            await 'laptop +paused' desk status
            desk model load wide --wait 1 || laptop list --json | grep wide
            "$bored" fleet new cars --data /run/other
            other=$("$bored" fleet invite --data /run/other)
            laptop join "$other" || echo "join: $?"
            desk fleet revoke laptop
            await '1 of 1 computer' desk status
            await 'was revoked, or has left' laptop status
            laptop prompt Hi --max-tokens 1
            laptop prompt Hi --model wide --wait 600 || echo "cut off: $?"
            desk revoke laptop
            laptop join "$code" || echo "revoked: $?"
            laptop join "$(desk invite)"
            laptop fleet leave
            laptop status || true
            await '1 of 1 computer' desk status
            "$bored" join "$("$bored" fleet delegate ops --data /run/other)" --data /run/ops
            """#,
            prints: [
                #""isPinned":false,"reason":"laptop is paused"#, "bored leave first",
                "join: 1", "cut off: 1",
                "is in no fleet", "revoked: 1", "already revoked. Still in the fleet: desk.",
                "Administrator of fleet cars",
            ])
    }

    @Test func `what a computer deletes while it is out stays on the others`() throws {
        try run(
            #"""
            desk model import "$file" --name wide
            await wide grep -ao wide /run/laptop/inventories
            kill $pid && wait $pid
            cp -a /run/laptop /run/backup
            laptop leave
            desk revoke invite-1
            await '1 of 1 computer' desk status
            rm -r /run/laptop && mv /run/backup /run/laptop
            start laptop 7002
            laptop rm wide
            laptop join "$(desk invite)"
            laptop prompt Hi --raw --model wide --max-tokens 1 --wait 60
            """#, prints: ["desk is offline, and will delete"])
    }

    @Test func `a removal is pending until it is heard, and the removed computer is told`() throws {
        try run(
            #"""
            attic() { BORED_DATA=/run/attic "$bored" "$@"; }
            start attic 7003
            attic_pid=$!
            attic join "$code"
            attic model import "$file" --name wide
            await wide grep -ao wide /run/desk/inventories
            kill $pid $attic_pid && wait $pid $attic_pid
            desk revoke attic
            await 'pending: laptop has yet to confirm the removal of attic' desk status
            await 'revoked +attic +pending on laptop' desk fleet list
            await 'wide: Its only copy went with attic' desk status
            start laptop 7002
            while desk status | grep -q ^pending; do sleep 0.1; done
            desk rm wide
            while desk status | grep -q ^wide; do sleep 0.1; done
            start attic 7003
            await 'was revoked, or has left' attic status
            attic prompt Hi --max-tokens 1
            laptop model import "$file" --name other
            await other desk list
            laptop leave
            desk revoke laptop
            await Working desk status
            """#, prints: ["wide went with attic", "The others lose other with this computer"])
    }

    @Test func `a fresh start makes a new fleet, and the old one goes on without its founder`()
        throws
    {
        try run(
            #"""
            desk leave
            desk invite
            test "$(desk fleet list | grep ^key)" != "$(laptop fleet list | grep ^key)"
            laptop fleet rendezvous on
            desk join "$(laptop invite)"
            desk fleet rendezvous off --json
            """#,
            prints: ["No code or computer of your last fleet", "with laptop.", #""from":"on""#])
    }

    @Test func `a moved store gives the same output, and a disk that is too small changes nothing`()
        throws
    {
        try run(
            #"""
            laptop model import "$file" --name wide
            logits() { laptop model logits wide --tokens 1,2 --top 3 --json; }
            before=$(logits)
            mkdir /run/small /run/one /run/two && mount -t tmpfs -o size=1m tmpfs /run/small
            laptop model move /run/one || echo "running: $?"
            kill $pid && wait $pid
            for target in small absent laptop/models/pieces; do
                laptop model move /run/$target || echo "$target: $?"
            done
            for target in one one two; do
                laptop model move /run/$target
                test "$(logits)" = "$before"
            done
            echo "left: $(find /run/one /run/small /run/laptop -size +500k | wc -l)"
            """#, prints: ["running: 1", "small: 1", "absent: 1", "pieces: 1", "left: 0"])
    }
}
