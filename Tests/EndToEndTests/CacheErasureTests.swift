import TestProcesses
import Testing

/// Tests the prompt cache of a computer with the installed service, which ann may control.
@Suite(
    .serialized, .built("bored"),
    .asRoot(if: InstalledService.canBeMade, "iproute2 util-linux"))
struct CacheErasureTests {
    private static let beginning = #"""
        chmod 755 /var/lib/bored && sed -i 's/^bored:x:4240:/&ann/' /etc/group
        own=$place/home/.bored
        fill() {
            for each in bored:/var/lib/bored ann:$own; do
                as "${each%%:*}" sh -c 'umask 077; mkdir -p $0/kv-cache
                    touch $0/cache-key $0/kv-cache/$(printf %064d 1)' "${each#*:}"
            done
        }
        left() { find /var/lib/bored "$own" -name cache-key -o -name '00000000*1' | wc -l; }
        start() {
            service node --run always "$@" 2> /dev/null &
            until grep -qs boredling /var/lib/bored/node.json; do sleep 0.05; done
        }

        """#

    private func output(_ script: String) throws -> String {
        let run = try InstalledService().run(Self.beginning + script)
        #expect(run.code == 0, "\(run.output)")
        return run.output
    }

    @Test func `a stopped service's cache needs sudo, and the command says so`() throws {
        let output = try output(
            #"""
            fill
            as ann "$bored" clear-cache || echo "exit $?, left $(left)"
            fill
            sudo_bored clear-cache
            echo "at last $(left)"
            """#)
        #expect(output.contains("Run sudo bored clear-cache."), "\(output)")
        #expect(output.contains("exit 1, left 2"), "\(output)")
        #expect(output.contains("at last 0"), "\(output)")
    }

    @Test(arguments: ["clear-cache", "leave"])
    func `an owner erases a running service's cache, also beside --keep`(command: String) throws {
        let output = try output(
            """
            start --keep 600 && fill
            as ann "$bored" \(command)
            echo "left $(left)"
            """)
        #expect(output.contains("left 0"), "\(output)")
    }

    @Test(arguments: [
        "chown -R root $own/kv-cache", "chmod 500 $own/kv-cache",
        "touch $own/kv-cache/usage && chown root $own/kv-cache/usage",
    ])
    func `status names a cache that was copied back with other permissions`(harm: String) throws {
        let output = try output("fill && \(harm)\nas ann \"$bored\" status || true")
        #expect(output.contains("has the wrong owner or permissions"), "\(output)")
    }

    @Test func `a key and a block that can't be read are replaced`() throws {
        let output = try output(
            #"""
            ask() {
                as ann "$bored" prompt "$(seq -s ' ' 120)" --raw --as me --max-tokens 1 > /dev/null
            }
            ask && chown root $own/cache-key && rm $own/kv-cache/[0-9a-f]*
            ask && ls $own/kv-cache/[0-9a-f]* > /dev/null && chmod 0 $own/kv-cache/[0-9a-f]*
            ask && echo "unreadable: $(find $own -perm 0 -o -user root | wc -l)"
            """#)
        #expect(output.contains("unreadable: 0"), "\(output)")
    }

    @Test func `status mentions what a user has saved before the service's --keep`() throws {
        let output = try output(
            """
            as ann "$bored" prompt "$(seq -s ' ' 120)" --raw --as me --max-tokens 1 > /dev/null
            start --keep 600
            as ann "$bored" status || true
            """)
        #expect(output.contains("Your own commands have saved"), "\(output)")
    }

    @Test(arguments: ["--keep 600", ""])
    func `a user's commands obey the options of the service's last start`(options: String) throws {
        let output = try output(
            """
            echo 5 > /var/lib/bored/cache-keep && start \(options)
            kill "$(grep -o '"pid":[0-9]*' /var/lib/bored/node.json | cut -d : -f 2)" && wait
            as ann "$bored" status || true
            """)
        #expect(output.contains("because of the node's --keep") == !options.isEmpty, "\(output)")
    }
}
