import TestProcesses
import Testing

/// Tests that one command moves the installed node, the gateway and users' commands together.
@Suite(
    .serialized, .built("bored"),
    .asRoot(if: InstalledService.canBeMade, "iproute2 util-linux"))
struct ServiceFleetTests {
    /// Starts both services under a `systemctl` that restarts them with their environment files.
    /// The user `bob` neither runs sudo nor is in the service's group.
    private static let beginning = #"""
        chmod 755 /var/lib/bored
        printf 'bob:x:4242:4242::/run/bob:/bin/sh\n' >> /etc/passwd
        printf 'bob:x:4242:\n' >> /etc/group
        install -d -o bob /run/bob
        mount -t tmpfs tmpfs /root
        echo BORED_RUN=always > /etc/bored/node.env
        install -m 640 /dev/null /etc/bored/serve.env
        cat > "$place/bin/systemctl" <<'END'
        #!/bin/bash
        [ "$1" = show ] && exec cat /run/result
        [ "$1" = try-restart ] || exit 0
        for unit in node serve; do
            if [ -e /run/$unit.pid ]; then
                kill -9 $(cat /run/$unit.pid)
                while kill -0 $(cat /run/$unit.pid); do sleep 0.02; done
            fi
            setpriv --reuid bored --regid bored --init-groups env BORED_DATA=/var/lib/bored \
                BORED_GROUP=bored $(grep -v '^#' /etc/bored/$unit.env) "$bored" $unit \
                > /run/$unit.log 2>&1 &
            echo $! > /run/$unit.pid
        done
        END
        restart() { systemctl try-restart 2> /dev/null; ready; }
        ready() {
            for _ in $(seq 600); do
                grep -qs ' ready ' /run/node.log && grep -qs listening /run/serve.log && return
                sleep 0.05
            done
            cat /run/node.log /run/serve.log && false
        }
        # Succeeds once the gateway has met the given number of nodes.
        gateway_sees() {
            for _ in $(seq 100); do
                exec 3<> /dev/tcp/127.0.0.1/7777
                printf 'GET /mesh HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n' >&3
                grep -q "\"nodeCount\":$1" <&3 && return
                sleep 0.1
            done
            false
        }

        """#

    @Test func `fleet new --service moves everything into the fleet, and leave moves it out`()
        throws
    {
        let run = try InstalledService().run(
            Self.beginning + #"""
                echo BORED_SWARM=old >> /etc/bored/serve.env
                as ann "$bored" fleet new home --service || echo "refused: $?"
                sudo_bored fleet new home --service
                ready
                stat -c '%n %a %U:%G' /etc/bored/member /etc/bored/serve.env
                echo "root's: $(find "$place/home" /var/lib/bored -user root | wc -l)"
                code=$(as ann "$bored" fleet invite --name van)
                "$bored" node --data /run/van --listen 127.0.0.1:0 --join "$code" 2> /dev/null &
                gateway_sees 2
                as ann "$bored" health | grep 'nodes seen'
                question=(prompt 'What is a mesh?' --seed 7 --temperature 1.2
                    --top-k 9 --max-tokens 20)
                own=$(as ann "$bored" "${question[@]}")
                test -n "$own" -a "$(as bob "$bored" "${question[@]}")" = "$own"
                as bob "$bored" prompt Hi --private || echo "bob: $?"
                as ann "$bored" node || true
                sudo_bored fleet leave
                ready
                test ! -e /etc/bored/member
                as bob "$bored" health --here | grep 'nodes seen'
                """#)
        #expect(run.code == 0, "\(run.output)")
        for text in [
            "bored fleet new home --service\nrefused: 1", "now use the fleet",
            "/etc/bored/member 440 ann:bored\n/etc/bored/serve.env 640 root:root\nroot's: 0\n",
            "nodes seen: 2", "sudo adduser bob bored", "bob: 1", "bored-node already runs a node",
            "now use swarm 'public'", "nodes seen: 1",
        ] { #expect(run.output.contains(text), "\(text) in \(run.output)") }
    }

    @Test func `commands and the gateway follow the service's swarm, key and admission`() throws {
        let run = try InstalledService().run(
            Self.beginning + #"""
                echo BORED_SWARM=home >> /etc/bored/node.env
                restart
                gateway_sees 1
                as bob "$bored" health | grep 'nodes seen'
                id=$(as bob "$bored" key | awk '/^node id/ { print $3 }')
                sudo_bored key | grep -q "$id" && grep -q "$id" /var/lib/bored/node.json
                "$bored" fleet new cars --data /run/owner > /dev/null
                code=$("$bored" fleet admit "$id" --data /run/owner)
                as ann "$bored" fleet join "$code" || echo "refused: $?"
                sudo_bored fleet join "$code" --service
                ready
                gateway_sees 1
                echo Result=exit-code > /run/result
                as ann "$bored" doctor || true
                """#)
        #expect(run.code == 0, "\(run.output)")
        for text in [
            "nodes seen: 1", "run: bored join CODE", "refused: 1",
            "Commented out the lines in /etc/bored/node.env", "The membership is valid until",
            "Responding.", "bored-node has failed",
        ] { #expect(run.output.contains(text), "\(text) in \(run.output)") }
    }
}
