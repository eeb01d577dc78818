import TestProcesses
import Testing

/// Tests `bored service set`, `unset` and `show` against a real node.
@Suite(
    .serialized, .built("bored"),
    .asRoot(if: InstalledService.canBeMade, "iproute2 util-linux"))
struct ServiceSettingsTests {
    /// Starts the node under a `systemctl` that runs it with its environment file, and counts its
    /// starts in `/run/starts`.
    private static let beginning = #"""
        chmod 755 /var/lib/bored
        file=/etc/bored/node.env
        printf '# Memory.\n#BORED_MEMORY=8G\n# When.\nBORED_RUN=never\n' > $file
        chown root:bored $file && chmod 664 $file && cp $file /run/before
        cat > "$place/bin/systemctl" <<'END'
        #!/bin/bash
        runs() { kill -0 $(cat /run/node.pid) 2> /dev/null; }
        case $1 in
        is-active) runs ;;
        show) runs || [ -e /run/stopped ] && echo Result=success || echo Result=exit-code ;;
        stop) touch /run/stopped; while runs; do kill -9 $(cat /run/node.pid); sleep 0.02; done ;;
        restart)
            systemctl stop 2> /dev/null; rm /run/stopped; echo >> /run/starts
            set -a; . /etc/bored/node.env
            setpriv --reuid bored --regid bored --init-groups env BORED_DATA=/var/lib/bored \
                "$bored" node > /run/node.log 2>&1 &
            echo $! > /run/node.pid ;;
        esac
        END
        systemctl restart
        timeout 30 sh -c 'until grep -qs boredling /var/lib/bored/node.json; do sleep 0.05; done'

        """#

    @Test func `set restarts the node with the options, and unset restores the file`() throws {
        let run = try InstalledService().run(
            Self.beginning + #"""
                BORED_DISK=1G sudo_bored service set --memory 330M --listen 127.0.0.1:7788 \
                    --on-battery --hours 01:00-02:00 --hours 03:00-04:00 --signals '/run/a "$b'
                grep -q 127.0.0.1:7788 /var/lib/bored/node.json
                grep -qzxF 'BORED_SIGNALS=/run/a "$b' /proc/$(cat /run/node.pid)/environ
                stat -c '%U:%G %a' $file && head -n 4 $file
                as ann "$bored" service show --json && as ann "$bored" service show
                sudo_bored service set --memory 330M
                sudo_bored service unset memory listen on-battery hours signals
                cmp $file /run/before && grep -q :7777 /var/lib/bored/node.json
                echo "starts: $(wc -l < /run/starts)"
                """#)
        #expect(run.code == 0, "\(run.output)")
        let expected = [
            "root:bored 664\n# Memory.\n#BORED_MEMORY=8G\nBORED_MEMORY=330M\n# When.\n",
            #"{"listen":"127.0.0.1:7788","memory":"330M","run":"never","on-battery":true,"#
                + #""hours":["01:00-02:00","03:00-04:00"],"signals":"/run/a \"$b"}"#,
            "\nmemory ", "Nothing changed.", "starts: 3",
        ]
        for text in expected { #expect(run.output.contains(text), "\(text) in \(run.output)") }
    }

    @Test func `invalid values, the swarm and users without sudo change nothing`() throws {
        let run = try InstalledService().run(
            Self.beginning + #"""
                refused() { sudo_bored service "$@" && exit 1 || [ $? = 64 ]; }
                refused set
                refused set --memory much --run always
                refused set --memory 8
                refused set --run sometimes
                refused set --run always --api-listen 0.0.0.0:7777
                refused set --host https://chat.example
                refused set --memory ''
                refused set --model a,b
                refused set --signals $'a\nBORED_SWARM=other'
                refused set --swarm other
                refused set --data /run/other
                refused unset join
                refused unset memroy
                as ann "$bored" service set --memory 1G && exit 1
                flock /etc/bored "$bored" service set --memory 1G && exit 1
                cmp $file /run/before && echo "starts: $(wc -l < /run/starts)"
                """#)
        #expect(run.code == 0, "\(run.output)")
        let expected = [
            "--memory takes a size", "run: bored join CODE", "Did you mean memory?",
            "bored service set --memory 1G", "Another command is changing", "starts: 1",
        ]
        for text in expected { #expect(run.output.contains(text), "\(text) in \(run.output)") }
    }

    @Test func `the server's options go to its own file, and its errors name that command`() throws
    {
        let run = try InstalledService().run(
            #"""
            chmod 755 /var/lib/bored
            cat > "$place/bin/systemctl" <<'END'
            #!/bin/bash
            runs() { kill -0 $(cat /run/serve.pid) 2> /dev/null; }
            case $1 in
            is-active) runs ;;
            show) runs && echo Result=success || echo Result=exit-code ;;
            restart)
                [ $2 = bored-serve.service ] || exit 1
                while runs; do kill -9 $(cat /run/serve.pid); sleep 0.02; done
                set -a; . /etc/bored/serve.env
                setpriv --reuid bored --regid bored --init-groups env BORED_DATA=/var/lib/bored \
                    "$bored" serve > /run/serve.log 2>&1 &
                echo $! > /run/serve.pid ;;
            esac
            END
            ask() {
                exec 3<> /dev/tcp/127.0.0.1/7788
                printf 'GET /health HTTP/1.0\r\nHost: chat.example\r\n\r\n' >&3 && cat <&3
            }
            sudo_bored service set --api-listen 127.0.0.1:7788 --key secret-key
            ask | grep -F 'run `sudo bored service set --host chat.example`'
            as ann "$bored" serve --listen 127.0.0.1:7788 && exit 1
            sudo_bored service set --host chat.example
            sudo_bored service set --api-listen 192.0.2.7:7788 && exit 1
            ask | grep -F '"status":"ok"'
            sudo_bored service show && sudo_bored service show --json
            as ann "$bored" service show
            sudo_bored service unset api-listen key
            stat -c %a /etc/bored/serve.env && cat /etc/bored/*.env
            """#)
        #expect(run.code == 0 && !run.output.contains("secret-key"), "\(run.output)")
        let expected = [
            "already running at http://127.0.0.1:7788. To change the installed server's options",
            "restored, and it is running",
            #"{"api-listen":["127.0.0.1:7788"],"host":["chat.example"]}"#,
            "options too, use sudo", "640\nBORED_HOSTS=chat.example\n",
        ]
        for text in expected { #expect(run.output.contains(text), "\(text) in \(run.output)") }
    }

    @Test func `logs reads the journal, or says where the log is or who may read it`() throws {
        let run = try InstalledService().run(
            #"""
            mount -t tmpfs tmpfs /var/log
            mkdir -p /run/log/journal/id
            install -m 640 /dev/null /run/log/journal/id/system.journal
            printf '#!/bin/sh\necho "journal: $*"\n' > "$place/bin/journalctl"
            chmod 755 "$place/bin/journalctl"
            sudo_bored logs
            as ann "$bored" logs --follow && exit 1
            chgrp ann /run/log/journal/id/system.journal
            as ann "$bored" logs serve --follow --lines 7
            "$bored" node --data /run/own --listen 127.0.0.1:0 2> /run/own.log &
            timeout 30 sh -c 'until grep -qs boredling /run/own/node.json; do sleep 0.05; done'
            ! "$bored" logs --data /run/own
            """#)
        #expect(run.code == 0, "\(run.output)")
        let expected = [
            "--lines=50 --unit=bored-node.service --unit=bored-serve.service\n", "Only root and",
            "--lines=7 --unit=bored-serve.service --follow\n", "run: tail -f /run/own.log",
        ]
        for text in expected { #expect(run.output.contains(text), "\(text) in \(run.output)") }
    }

    @Test func `settings that keep the node from starting are undone`() throws {
        let run = try InstalledService().run(
            Self.beginning + #"""
                sudo_bored service set --listen 192.0.2.7:7777 || echo "code $?"
                cmp $file /run/before && systemctl is-active
                """#)
        #expect(run.code == 0, "\(run.output)")
        #expect(run.output.contains("restored, and it is running"), "\(run.output)")
        #expect(run.output.contains("code 1"), "\(run.output)")
    }

    @Test func `a failed node is started with the new settings, and a stopped one is not`() throws {
        let run = try InstalledService().run(
            Self.beginning + #"""
                systemctl stop 2> /dev/null
                sudo_bored service set --memory 1G
                grep -qx BORED_MEMORY=1G $file
                systemctl is-active && exit 1
                rm /run/stopped
                sudo_bored service set --memory 2G
                systemctl is-active
                """#)
        #expect(run.code == 0, "\(run.output)")
        #expect(run.output.contains("apply when the service bored-node starts"), "\(run.output)")
    }
}
