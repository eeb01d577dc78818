import Primitives
import Tasks
import TestGuests
import Testing
import Workloads

/// Checks what the "wasm-2" profile adds: files, clocks, variables and exceptions.
@Suite(.serialized, .needsSandbox) struct FileSystemTests {
    private static let module = Result {
        try Guests.compile(
            #"""
            #include <dirent.h>
            #include <errno.h>
            #include <fcntl.h>
            #include <stdio.h>
            #include <stdlib.h>
            #include <string.h>
            #include <sys/stat.h>
            #include <time.h>
            #include <unistd.h>
            static void put(const char *path, const char *mode, const char *text) {
                FILE *file = fopen(path, mode);
                if (file) fputs(text, file), fclose(file);
            }
            static void show(const char *path) {
                FILE *file = fopen(path, "r");
                for (int byte; file && (byte = getc(file)) != EOF;) putchar(byte);
            }
            static long long now(clockid_t clock) {
                struct timespec time;
                clock_gettime(clock, &time);
                return time.tv_sec * 1000000000LL + time.tv_nsec;
            }
            int main(int count, char **words) {
                char name[16];
                unsigned long long number;
                switch (words[1][0]) {
                case 'f':
                    show("data/shared"), show("/own"), show("../data/../own"), show("/dev/stdin");
                    put("data/shared", "a", "+"), put("gone", "w", "x"), unlink("gone");
                    mkdir("out", 0), put("out/draft", "w", "new"), rename("out/draft", "out/final");
                    symlink("../../etc/passwd", "out/link"), put("../../above", "w", "inside");
                    put("/dev/stderr", "w", "warning"), put("/dev/null", "w", "nothing");
                    DIR *top = opendir(".");
                    for (struct dirent *item; (item = readdir(top));) printf(" %s", item->d_name);
                    return 0;
                case 'm':
                    show("absent"), show("later"), put("later", "w", ""), put("dir/x", "w", "");
                    return count > 2;
                case 'l': return !readdir(opendir("."));
                case 'b': return ftruncate(open("big", O_WRONLY | O_CREAT), atoi(words[2]));
                case 'n':
                    for (int index = 0; index < atoi(words[2]); index++)
                        sprintf(name, "%d", index), close(open(name, O_WRONLY | O_CREAT));
                    return 0;
                case 'c':;
                    long long start = now(CLOCK_MONOTONIC);
                    for (volatile int index = 0; index < 1000; index++) {}
                    long long worked = now(CLOCK_MONOTONIC) - start;
                    sleep(3600);
                    getentropy(&number, 8);
                    printf("%d %d %lld %s %lld %llx", start > 0, worked > 1000 && worked < 20000,
                        (now(CLOCK_MONOTONIC) - start) / 1000000000, getenv("NAME"),
                        now(CLOCK_REALTIME) / 1000000000, number);
                    return 0;
                }
            }
            """#)
    }

    private func guest(_ arguments: String...) throws -> WebAssemblyTask {
        WebAssemblyTask(module: Blob(try Self.module.get()), arguments: arguments)
    }

    private func run(_ task: WebAssemblyTask) throws -> WebAssemblyResult {
        WebAssemblyResult(try task.result(), profile: .wasm2)
    }

    private func archive(_ files: KeyValuePairs<String, String>) -> FileArchive {
        FileArchive(files.compactMap { FileArchive.Entry(path: $0, bytes: ArraySlice($1.utf8)) })
    }

    private func text(_ result: WebAssemblyResult) -> String {
        String(decoding: result.output, as: UTF8.self)
    }

    @Test func `a program reads its files, and those that it writes are the result`() throws {
        var task = try guest("files")
        task.sharedFiles = Blob(archive(["data/shared": "S", "own": "replaced"]).encoded)
        (task.ownFiles, task.input) = (Blob(archive(["own": "O"]).encoded), Blob(Array("I".utf8)))
        let result = try run(task)
        #expect(text(result) == "SOOI . .. data own out above" && result.standardError == "warning")
        #expect(
            result.files == archive(["data/shared": "S+", "out/final": "new", "above": "inside"]))
        task.keepsOwnFiles = true
        #expect(try run(task).files.entries.map(\.path).contains("own"))
    }

    @Test func `paths that were missing are reported, whether or not the program fails`() throws {
        for task in [try guest("missing"), try guest("missing", "fails")] {
            #expect(try run(task).missingPaths == ["dir", "later", "absent"])
        }
        #expect(try run(guest("list")).missingPaths == ["."])
    }

    @Test func `a full file system ends the task, since programs ignore write errors`() throws {
        #expect(try run(guest("big", "1000000")).files.entries.first?.bytes.count == 1_000_000)
        #expect(try run(guest("big", "100000000")).ending == .outputTooLong)
        #expect(try run(guest("big", "300000000")).ending == .fileSystemFull)
        #expect(try run(guest("names", "60000")).files.entries.count == 60_000)
        #expect(try run(guest("names", "70000")).ending == .fileSystemFull)
    }

    @Test func `clocks advance, and differ by index like random numbers, but not by limit`() throws
    {
        var task = try guest("clocks")
        task.variables = ["NAME=value"]
        let first = text(try run(task))
        #expect(first.hasPrefix("1 1 3600 value 946688400 "))
        task.limits.fuel += 1
        #expect(text(try run(task)) == first)
        task.index = 1
        let pairs = zip(text(try run(task)).split(separator: " "), first.split(separator: " "))
        #expect(pairs.map(==) == [true, true, true, true, false, false])
    }

    @Test(arguments: ["../x", "/x", "a//b", "a/./b", "", "a/../../x", "a\0b", "../\u{301}x"])
    func `no path that leaves its directory is taken, in either direction`(path: String) throws {
        var writer = ByteWriter()
        for count in [path.utf8.count, 0] { writer.write(UInt32(count)) }
        writer.write(path.utf8)
        var task = try guest("missing")
        task.ownFiles = Blob(writer.bytes)
        #expect(try task.result().status == 0x900)
        let log = [0, 0, 0, 0, UInt8(writer.count)] + [UInt8](repeating: 0, count: 8)
        let forged = TaskResult(work: 1, log: log, output: writer.bytes)
        #expect(WebAssemblyResult(forged, profile: .wasm2).ending == .invalidTask)
    }

    /// A module with a memory and a tag, whose `_start` has this code. wat2wasm lacks `try_table`.
    private func throwing(_ code: String) throws -> WebAssemblyTask {
        let body = try #require(bytes(hexadecimal: "00" + code + "0b"))
        let start =
            "0061736d010000000104016000000302010005030100010d03010000070a01065f73746172740000"
        let section = [10, UInt8(body.count + 2), 1, UInt8(body.count)] + body
        return WebAssemblyTask(module: Blob(try #require(bytes(hexadecimal: start)) + section))
    }

    @Test func `exceptions are caught, or end the task`() throws {
        let caught = try run(throwing("02401f4001020008000b0b"))
        #expect(caught.succeeded && caught.fuel == 3)
        #expect(try run(throwing("0800")).ending == .uncaughtException)
        #expect(try run(throwing("d0690a")).ending == .trapped(.nullException))
        #expect(try run(throwing("0640190b")).reason.contains("-wasm-use-legacy-eh=false"))
    }

    @Test(arguments: [
        ("(memory 1 1 shared)", "threads"), ("(memory i64 1)", "64-bit memory"),
        ("(memory 1) (memory 1)", "multiple memories"), ("(func) (start 0)", "a start section"),
        (
            "(func (param v128) (drop (i8x16.relaxed_swizzle (local.get 0) (local.get 0))))",
            "relaxed SIMD"
        ),
    ])
    func `a feature that jobs lack is named`(fields: String, feature: String) throws {
        let task = WebAssemblyTask(module: Blob(try Guests.assemble("(module \(fields))")))
        #expect(try run(task).reason == "has a module that uses \(feature), which jobs cannot")
    }
}
