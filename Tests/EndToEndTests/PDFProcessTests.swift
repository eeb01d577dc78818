import ImageDecoding
import Platform
import Primitives
import TestFigures
import TestProcesses
import Testing

private let hasTools = ["bin/chromium", "bin/pdftotext", "share/poppler/cidToUnicode/Adobe-GB1"]
    .allSatisfy { Files.byteCount("/usr/" + $0) != nil }
/// The font packages of the printed documents, each with one of its files.
private let fonts = [
    "fonts-dejavu-core": "dejavu/DejaVuSans.ttf",
    "fonts-liberation": "liberation/LiberationSerif-Regular.ttf",
    "fonts-lohit-deva": "lohit-devanagari/Lohit-Devanagari.ttf",
    "fonts-wqy-microhei": "wqy/wqy-microhei.ttc",
]
private let fontPackages = fonts.keys.sorted().joined(separator: " ")
private let hasFonts = fonts.values.allSatisfy {
    Files.byteCount("/usr/share/fonts/truetype/" + $0) != nil
}

/// Tests how a real API server reads PDF files for the web UI.
@Suite(.built("bored")) struct PDFProcessTests {
    @Test(.slow(requiring: hasTools, "sudo apt-get install chromium poppler-utils poppler-data"))
    func `a PDF file gives its text, or the cause and the remedy`() throws {
        let server = try CustomerServer(ProcessMesh(named: "pdf-page"))
        let script = ["python3", "Tests/Clients/attach_documents.py", "http://\(server.address)/"]
        let run = try TestProcess.run("/usr/bin/env", script)
        #expect(run.code == 0, "\(run.output)")
        let key = try server.add("ann")
        #expect(try server.send("/mesh/pdf", nil, "%PDF-").status == 401)
        #expect(
            try server.send("/mesh/pdf", key, "%PDF-").status == (PDFProcess.isConfined ? 400 : 403)
        )
    }

    @Test(
        .slow(
            requiring: hasTools && hasFonts,
            "sudo apt-get install chromium poppler-utils poppler-data \(fontPackages)"))
    func `a printed page has the words and the cells of its HTML`() throws {
        let directory = try TemporaryDirectory(prefix: "bored-pdf")
        let words = [
            "serve", "--alone", "--json", "--listen", "127.0.0.1:0", "--data", directory.path,
        ]
        let server = try TestProcess(BuiltProgram("bored").path, words)
        let address = try server.listeningAddress()
        let script = ["python3", "Tests/Clients/print_documents.py", "\(address)"]
        let run = try TestProcess.run("/usr/bin/env", script)
        #expect(run.code == 0, "\(run.output)")
        server.kill()
        withExtendedLifetime(directory) {}
    }

    @Test(.slow(requiring: PDFProcess.isConfined, "needs a kernel with Landlock"))
    func `the reader is named if it is missing, and is confined and limited`() throws {
        let directory = try TemporaryDirectory(prefix: "bored-pdf")
        let place = directory.path
        let words = ["serve", "--alone", "--json", "--listen", "127.0.0.1:0", "--data", place]
        let server = try TestProcess(
            "/usr/bin/env", ["PATH=" + place, BuiltProgram("bored").path] + words)
        let address = try server.listeningAddress()
        func reply(_ file: String) throws -> String {
            try HTTPExchange("POST", "/mesh/pdf", at: address, body: file).body
        }
        #expect(try reply("%PDF-").contains("sudo apt install poppler-utils"))
        // This stand-in for Poppler runs its input.
        let reader = """
            #!/usr/bin/perl
            $verdict = eval(<STDIN>) ? 'allowed' : 'denied';
            print "<page><word >$verdict</word></page>";
            """
        try TestProcess.writeScript(reader, to: place + "/pdftotext")
        try Files.write([], to: place + "/private")
        for (file, expected) in [
            ("open F, '/usr/bin/env'", "allowed"), ("open F, '\(place)/private'", "denied"),
            ("open F, '>\(place)/new'", "denied"), ("socket S, 1, 1, 0", "denied"),
            ("print 'a' x 17e6", "16 MB of text"), ("$text = 'a' x 2e9", "1 GB of memory"),
            ("print '<word >', 'a' x 1e6, '</word>' while 1", "16 MB of text"),
            ("kill 9, $$", "damaged"), ("warn 'Missing language pack'", "poppler-data"),
        ] {
            #expect(try reply(file).contains(expected), "\(file)")
        }
        server.kill()
        withExtendedLifetime(directory) {}
    }
}
