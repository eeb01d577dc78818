import Foundation
import Identity
import Testing

/// Tests the files whose formats need their own copy of the release number.
@Suite struct ReleaseNumberTests {
    @Test(arguments: [
        ("Dockerfile", "ARG VERSION="), ("Packaging/helm/boredmesh/Chart.yaml", "version: "),
    ])
    func `a copy of the release number matches the program's`(path: String, prefix: String) throws {
        let root = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../..")
        let text = try String(contentsOf: root.appending(path: path), encoding: .utf8)
        let lines = text.split(separator: "\n").filter { $0.hasPrefix(prefix) }
        #expect(lines.map { String($0) } == [prefix + SoftwareVersion.current().release])
    }
}
