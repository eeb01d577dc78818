import Gateway
import Glibc
import TestFigures
import Testing

private let sources =
    "/\(#filePath.split(separator: "/").dropLast().joined(separator: "/"))/../../Sources"

/// Runs a script in `Tests/Clients` that drives the web UI, and returns its output by subject.
func usePage(_ script: String = "use_page.py") throws -> [String: String] {
    let client = "\(sources)/../Tests/Clients/\(script)"
    // The command contains no outside input.
    let command = "python3 '\(client)' '\(sources)/Frontends/WebUI/page' 2>&1"
    guard let program = unsafe popen(command, "r") else { return [:] }
    defer { unsafe pclose(program) }
    var text: [UInt8] = []
    while case let byte = unsafe getc(program), byte != EOF { text.append(UInt8(byte)) }
    var lines: [String: String] = [:]
    for line in String(decoding: text, as: UTF8.self).split(separator: "\n") {
        let parts = line.split(separator: ": ", maxSplits: 1)
        lines[String(parts[0])] = parts.count > 1 ? String(parts[1]) : ""
    }
    return lines
}

// The shell command is a constant.
let hasBrowser = unsafe system("command -v chromium python3 > /dev/null") == 0

/// Tests the web UI's files, and its behavior in a headless browser.
@Suite struct PageTests {
    @Test func `each part that the page names is there, and a browser keeps it`() throws {
        let page = try #require(Gateway.page(at: "/", accept: "text/html"))
        #expect(page.contentType == "text/html; charset=utf-8")
        var open = ["page.css", "page.js", "highlight.js", "katex.js"]
        #expect(open.prefix(2).allSatisfy { page.text.contains("\"page/\($0)\"") })
        var seen: Set<String> = []
        while let name = open.popLast() {
            guard seen.insert(name).inserted else { continue }
            let part = try #require(Gateway.page(at: "/page/\(name)"), "\(name)")
            #expect(part.contentType.hasPrefix(name == "page.css" ? "text/css" : "text/javascript"))
            let tag = try #require(part.headers["ETag"])
            let known = Gateway.page(at: "/page/\(name)", known: tag)
            #expect(known?.status == 304 && known?.text == "")
            #expect(Gateway.page(at: "/page/\(name)", known: "\"other\"")?.status == 200)
            open += part.text.split(separator: "\n").filter { $0.hasPrefix("import ") }.map {
                String($0.split(separator: "\"")[1].dropFirst(2))
            }
        }
        #expect(seen.count == 35)
        for path in ["/page", "/page/", "/page/page.html", "/page/../page.js", "/other"] {
            #expect(Gateway.page(at: path) == nil, "\(path)")
        }
    }

    @Test func `whoever has no key gets the page, where it can be typed, and nothing else`() {
        let rules = AccessRules(key: "secret")
        func isOpen(_ path: String) -> Bool {
            let verdict = rules.verdict(method: "GET", path: path, isLoopback: false) { _ in nil }
            return verdict == .allowed(.stranger, headers: [:])
        }
        #expect(["/", "/page/page.js", "/page/page.css", "/health"].allSatisfy(isOpen))
        #expect(!["/mesh", "/v1/models", "/page", "/pages/x"].contains(where: isOpen))
    }

    @Test(.slow(requiring: hasBrowser, "needs a browser: sudo apt-get install chromium python3"))
    func `a person with a browser and a keyboard keeps, finds and mends chats`() throws {
        let seen = try usePage()
        #expect(seen["complaints"] == "[]", "\(seen)")
        for (subject, value) in Self.everywhere { #expect(seen[subject] == value, "\(subject)") }
        for (look, width) in ["light": "1280", "dark": "1280", "phone": "360"] {
            let expected = [
                "edited": "\(look) question 7 mended",
                "versions": "2 / 2",
                "first version": "1 / 2",
                "kept by the reload": "True",
                "offered": "This response was interrupted.Continue",
                "turns": "10",
                "found": "\(look) question 3",
                "width": width,
            ]
            for (subject, value) in expected {
                #expect(seen["\(look), \(subject)"] == value, "\(look), \(subject)")
            }
        }
    }
}

extension PageTests {
    /// The expected results that don't depend on the theme or window size.
    private static let everywhere = [
        "mesh": "Loaded, in 2 copies. | Loaded. | Unavailable: no computer has layers 61–65.",
        "blocks": "P H4 OL DIV DIV BLOCKQUOTE P",
        "nested list": "at mountains, | where the ground is warm.",
        "table": "cloud | height | rain | cumulonimbus | 12 km | showers",
        "colours": "def | return",
        "thoughts": "It is about rain.",
        "badge": "Recovered from a failure. | Not verified: strangers computed this response.",
        "tags in the answer": "none",
        "tasks": "Done Not done",
        "links": "https://example.org/ noopener noreferrer | "
            + "https://example.org/cat.png noopener noreferrer",
        "hebrew": "rtl",
        "code in a list": "\"let x = 1;\"",
        "grows as if written at once": "True",
        "asked again": "Identical to the original.",
        "same seed": "True",
        "secure": "False",
        "copied answer": #""- [x] done\n- [ ] open <b""#,
        "copied code": "\"let x = 1;\"",
        "files": "wide.txt | old.txt",
        "refused": "cat.zip is not a text file. Save it as plain text, or paste its contents.",
        "sent": "wide.txt:/```/Grüße/```//old.txt:/```/Grüße aus Köln/```//What do they say?",
        "long file": "too long by 600 tokens",
        "its beginning was read": "True",
        "too long": "This message is too long for qwen3-4b. "
            + "Its context is 100 tokens, including the response.",
        "chat too long": "This chat no longer fits in the context of qwen3-4b. | "
            + "Drop the oldest messages | Edit message",
        "memory": "The model only sees messages from here on",
        "goes on": "without a word",
        "two tabs": "question of tab one and question of tab two",
        "renamed": "A name of my own – BoredMesh",
        "as Markdown": "['# A name of my own', '', '## You']",
        "all chats": "True",
        "deleted": "Deleted “A name of my own”.",
        "focus after undoing": "search",
        "read again": "A name of my own",
        "keeps nothing": "Browser storage is unavailable, so chats are lost when this tab closes. "
            + "Export any you need.",
        "answers all the same": "You said: Hello?",
        "full": "Browser storage is full (QuotaExceededError). "
            + "Export your chats, then delete some.",
        "stays where one reads": "100",
        "to the end": "True",
        "waits": "Waiting for a computer with layers 20–35 of qwen3-4b.",
        "keeps its model": "qwen3-4b (unavailable)",
        "then answers": "You said:",
        "with the model": "qwen3-4b",
        "stalls": "Waiting for the next token…",
        "facts": "qwenN-Nb · computed by this computer, N · N tokens/s",
        "tooltip": "N tokens · N of N drafts accepted, N× speed · seed N",
        "without a server": "Waiting for the server. Will resume automatically.",
        "then goes on": "3 computers",
        "paths": "/ /mesh /v1/chat/completions /v1/messages/count_tokens /v1/models",
    ]
}
