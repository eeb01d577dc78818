import Glibc
import Platform
import TestHost
import Testing

/// Tests files and their locks in a temporary directory.
struct FileTests {
    private let scratch = Scratch()
    private let path: String

    init() throws {
        try Files.makeDirectory(scratch.path)
        path = scratch.path + "/file"
    }

    private func canLock() throws -> Bool { FileLock(try File(path, O_RDWR)) != nil }

    @Test func `a lock excludes others until it is destroyed, and its file stays usable`() throws {
        guard let lock = FileLock(try File(path, O_RDWR | O_CREAT)) else {
            Issue.record("a new file is already locked")
            return
        }
        try lock.file.append("one ")
        try lock.file.append("two")
        let bytes = try lock.file.read(at: 4, count: 100)
        #expect(bytes == Array("two".utf8))
        #expect(try !canLock())
        _ = consume lock
        #expect(try canLock())
    }

    @Test func `a write to a shared directory leaves the user's other files alone`() throws {
        scratch.write([1], to: "file.new")
        try Files.write([2], to: path, mode: 0o600, isShared: true)
        #expect(Files.list(scratch.path) == ["file", "file.new"])
        #expect(scratch.read("file") == [2] && scratch.read("file.new") == [1])
        #expect(scratch.mode("file") == 0o600)
    }

    @Test func `removing a directory does not follow its links`() throws {
        try Files.makeDirectory(scratch.path + "/kept")
        try Files.makeDirectory(scratch.path + "/removed")
        scratch.write([1], to: "kept/file")
        try Files.makeLink(at: scratch.path + "/removed/link", to: scratch.path + "/kept")
        Files.removeAll(scratch.path + "/removed")
        #expect(Files.list(scratch.path) == ["kept"] && scratch.read("kept/file") == [1])
    }

    @Test func `empty directories are removed up to the given one`() throws {
        try Files.makeDirectory(scratch.path + "/a/b/c")
        Files.removeEmptyDirectories(scratch.path + "/a/b/c", upTo: scratch.path + "/a")
        #expect(Files.isDirectory(scratch.path) && Files.list(scratch.path).isEmpty)
    }
}
