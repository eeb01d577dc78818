import Primitives
import Tasks
import TestGuests
import Testing
import Workloads

/// Runs an ordinary C program that was built with wasi-libc.
@Suite(.serialized, .needsSandbox) struct CProgramTests {
    private static let wasiFunctions = """
        args_get args_sizes_get environ_get environ_sizes_get clock_res_get clock_time_get \
        fd_advise fd_allocate fd_close fd_datasync fd_fdstat_get fd_fdstat_set_flags \
        fd_fdstat_set_rights fd_filestat_get fd_filestat_set_size fd_filestat_set_times fd_pread \
        fd_prestat_get fd_prestat_dir_name fd_pwrite fd_read fd_readdir fd_renumber fd_seek \
        fd_sync fd_tell fd_write path_create_directory path_filestat_get path_filestat_set_times \
        path_link path_open path_readlink path_remove_directory path_rename path_symlink \
        path_unlink_file poll_oneoff proc_exit sched_yield random_get sock_accept sock_recv \
        sock_send sock_shutdown
        """.split(separator: " ").map { "__wasi_" + $0 }.joined(separator: ", ")

    private static let module = Result {
        try Guests.compile(
            #"""
            #include <errno.h>
            #include <fcntl.h>
            #include <stdio.h>
            #include <stdlib.h>
            #include <string.h>
            #include <sys/socket.h>
            #include <time.h>
            #include <unistd.h>
            #include <wasi/api.h>
            extern char **environ;
            // Makes the module import every WASI function, with the types that wasi-libc declares.
            void *volatile functions[] = {\#(wasiFunctions)};
            static int fail(const char *what) { return perror(what), 1; }
            int main(int count, char **words) {
                unsigned long long number;
                switch (functions[count] ? words[1][0] : 0) {
                case 'a':
                    for (int index = 0; index < count; index++) printf("[%s]", words[index]);
                    sleep(1000000);
                    printf(" %d %d %d", environ[0] != NULL, (int)time(NULL), isatty(1));
                    return 0;
                case 'i':
                    for (char piece[999]; (count = read(0, piece, sizeof piece)) > 0;)
                        write(1, piece, count);
                    return lseek(0, -1, SEEK_END) < 0 ? fail("seek") : 0;
                case 'r': return getentropy(&number, 8) || printf("%llx", number) < 0;
                case 'o': return open("data.txt", O_RDONLY) < 0 ? fail("open") : 0;
                case 'c': return open("/tmp/x", O_WRONLY | O_CREAT) < 0 ? fail("create") : 0;
                case 't': return open("optional.conf", O_RDONLY) >= 0;
                case 's': return send(1, "x", 1, 0) < 0 ? fail("send") : 0;
                case 'm': return (functions[0] = malloc(1 << 30)) ? 0 : fail("malloc");
                default:
                    for (int line = 0; line < 2000; line++) fprintf(stderr, "line %d\n", line);
                    fputs("\033[2Jlast", stderr);
                    puts("dropped");
                    return atoi(words[1]);
                }
            }
            """#)
    }

    private func run(_ arguments: String..., input: [UInt8]? = nil) throws -> TaskResult {
        var task = task(bytes: try Self.module.get())
        task.arguments = arguments
        task.input = input.map { Blob($0) }
        return try task.result()
    }

    @Test func `a program gets its arguments, no environment and a still clock`() throws {
        let output = try run("arguments", "", "größe 1").output
        #expect(String(decoding: output, as: UTF8.self) == "[job][arguments][][größe 1] 0 0 0")
    }

    @Test func `standard input is a file that reaches the output unchanged`() throws {
        let input = (0..<600_000).map { UInt8(truncatingIfNeeded: $0 ^ $0 >> 9) }
        let result = try run("input", input: input)
        #expect(result.status == 0 && result.output == input)
    }

    @Test func `random bytes are the first output of xoshiro256 from the task's ID`() throws {
        var task = task(bytes: try Self.module.get())
        task.arguments = ["random"]
        var state = ByteReader(Array(try task.bundle().description.id.bytes.dropFirst(8)))
        let product = try state.readUInt64() &* 5
        let expected = String((product << 7 | product >> 57) &* 9, radix: 16)
        #expect(try task.result().output == Array(expected.utf8))
    }

    @Test(arguments: [
        ("open", "files, which a job cannot use", "open: No such file or directory\n"),
        ("create", "files, which a job cannot use", "create: Read-only file system\n"),
        ("send", "sockets, which a job cannot use", "send: Not a socket\n"),
        ("malloc", "more memory than its limit", "malloc: Out of memory\n"),
    ])
    func `a failure says what the program was denied`(mode: String, wish: String, log: String)
        throws
    {
        let result = WebAssemblyResult(try run(mode))
        #expect(result.reason == "exited with code 1 after asking for " + wish)
        #expect(result.standardError == log)
    }

    @Test func `a program that does without a file succeeds`() throws {
        #expect(try run("try").status == 0)
    }

    @Test func `a failure has the exit code and the end of stderr, safe for a terminal`() throws {
        let result = try run("3")
        #expect(result.status == 3 && result.output.isEmpty)
        let whole = (0..<2_000).map { "line \($0)\n" }.joined() + "\u{1B}[2Jlast"
        #expect(result.log == Array(whole.utf8.suffix(Limits.taskLogByteCount)))
        #expect(WebAssemblyResult(result).standardError.hasSuffix("1999\n\u{FFFD}[2Jlast"))
        #expect(WebAssemblyResult(try run("256")).exitCode == 255)
    }
}
