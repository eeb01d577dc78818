import Chats
import Gateway
import JSON
import TestFigures
import Testing

/// Tests how the images in each API's requests reach the chat template.
@Suite struct ImageRequestTests {
    /// A PNG file of one pixel, whose base64 has a plus sign, a slash and padding.
    static let png =
        "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAAAAAA6fptVAAAA"
        + "CklEQVR4nGPYBwAAwAC/+MJJqwAAAABJRU5ErkJggg=="
    private static let chatPart =
        #"{"type":"image_url","image_url":{"url":"data:;base64,\#(png)"}}"#
    private static let block = #"{"type":"image","source":{"type":"base64","data":"\#(png)"}}"#
    private static let inputPart = #"{"type":"input_image","image_url":"data:;base64,\#(png)"}"#
    private static let path = "/v1/chat/completions"

    private static func user(_ parts: String...) -> String {
        #"{"role":"user","content":[\#(parts.joined(separator: ","))]}"#
    }

    private static func text(_ text: String) -> String { #"{"type":"text","text":"\#(text)"}"# }

    private func call(url: String, detail: String = "auto") -> TestCall {
        let part = #"{"type":"image_url","image_url":{"url":"\#(url)","detail":"\#(detail)"}}"#
        return TestCall(Self.path, #"{"messages":[\#(Self.user(part))]}"#)
    }

    /// The messages that a vision model's template receives, with `<N>` for the image of index N.
    private func shown(_ path: String, _ fields: String, template: String? = nil) throws -> [String]
    {
        var model = ModelTraits.test(template: template ?? TestTemplate.hermes)
        model.acceptsImages = true
        let request = try TestCall(path, #"{"model":"m",\#(fields)}"#).request()
        guard case .chat(let chat) = try request.prepared(for: model).prompts[0] else { return [] }
        return shown(chat)
    }

    private func shown(_ chat: Chat) -> [String] {
        chat.messages.map { message in
            let parts = message["content"]?.array?.map { part in
                part["text"]?.string ?? "<\(part["index"]?.integer ?? -1)>"
            }
            return parts?.joined() ?? message["content"]?.string ?? ""
        }
    }

    @Test func `images keep their places among the text in every API`() throws {
        let (a, b) = (Self.text("a"), Self.text("b"))
        for (path, name, part) in [
            (Self.path, "messages", Self.chatPart), ("/v1/messages", "messages", Self.block),
            ("/v1/responses", "input", Self.inputPart),
        ] {
            let message = Self.user(a, b, part, part, a, part)
            #expect(try shown(path, #""\#(name)":[\#(message)]"#) == ["a\nb<0><1>a<2>"], "\(path)")
        }
        let images = #""images":["\#(Self.png)","\#(Self.png)"]"#
        let message = #"{"role":"user","content":"a",\#(images)}"#
        #expect(try shown("/api/chat", #""messages":[\#(message)]"#) == ["<0><1>a"])
        #expect(try shown("/api/generate", #""prompt":"a",\#(images)"#) == ["<0><1>a"])
        #expect(try shown("/api/generate", images) == ["<0><1>"])
        let raw = TestCall("/api/generate", #"{"model":"m","raw":true,\#(images)}"#)
        #expect(try raw.error().parameter == "raw")
    }

    @Test func `a tool's images survive the rewriting for strict templates`() throws {
        let link = #"{"type":"image","source":{"type":"url","url":"https://example.com/a.png"}}"#
        let fields = #"""
            "messages":[\#(Self.user(Self.block)),
            {"role":"assistant","content":[{"type":"tool_use","id":"c","name":"f","input":{}}]},
            \#(Self.user(#"{"type":"tool_result","tool_use_id":"c","content":[\#(Self.block)]}"#)),
            \#(Self.user(Self.block, link))]
            """#
        let plain = try shown("/v1/messages", fields)
        #expect(plain[0...2] == ["<0>", "", "<1>"])
        #expect(plain[3].hasPrefix("<2>[An image was left out here. This server fetches no URLs"))
        let strict = try shown("/v1/messages", fields, template: "{{ 'must alternate' }}")
        #expect(strict.count == 3)
        #expect(strict[2].hasPrefix("<tool_response>\n<1>\n</tool_response>\n\n<2>["))
    }

    @Test func `base64 is read as clients send it`() throws {
        let clean = try call(url: "data:image/png;base64," + Self.png).request().images
        let (start, rest) = (Self.png.prefix(40), Self.png.dropFirst(40))
        for url in [
            Self.png, " DATA:image/jpeg;charset=utf-8;base64," + Self.png,
            "\(start)\\r\\n\(rest)\\n", Self.png.replacing("=", with: ""),
            Self.png.replacing("+", with: "-").replacing("/", with: "_"),
            Self.png.replacing("+", with: "%2B").replacing("=", with: "%3d"),
        ] {
            #expect(try call(url: url).request().images == clean, "\(url)")
        }
        #expect(clean.map(\.tokenLimit) == [nil])
        #expect(try call(url: Self.png, detail: "low").request().images[0].tokenLimit == 85)
    }

    @Test func `what is not an image is refused with the remedy`() throws {
        for (url, words) in [
            ("https://example.com/a.png", "fetches no URLs"), ("file:///a.png", "fetches no URLs"),
            ("/photos/a.png", "not valid base64"), ("AAAA%", "not valid base64"),
            ("data:image/png;base64,", "no data"), (String(Self.png.prefix(60)), "truncated"),
            ("R0lGODlhAQABAAAAACw=", "GIF"),
        ] {
            let error = try call(url: url).error()
            #expect(error.message.contains(words) && error.code == "invalid_image", "\(error)")
        }
        let stored = Self.user(#"{"type":"input_image","file_id":"file-1"}"#)
        let error = try TestCall("/v1/responses", #"{"input":[\#(stored)]}"#).error()
        #expect(error.message.hasPrefix("'input[0].content[0]'") && error.message.contains("files"))
        let system = #"{"messages":[{"role":"system","content":[\#(Self.chatPart)]}]}"#
        #expect(try TestCall(Self.path, system).error().message.contains("user message"))
        #expect(throws: InvalidRequest.acceptsNoImages(model: "small", others: [])) {
            try call(url: Self.png).request().prepared(for: .test())
        }
        let many = Self.user(repeatElement(Self.chatPart, count: 201).joined(separator: ","))
        #expect(throws: InvalidRequest.tooManyImages(201)) {
            try shown(Self.path, #""messages":[\#(many)]"#)
        }
    }

    @Test func `a chat with too many images loses its oldest, fifty at a time`() throws {
        for (count, first) in [(200, "<0>"), (201, "<50>"), (250, "<50>"), (251, "<100>")] {
            let messages = repeatElement(Self.user(Self.chatPart), count: count)
            let texts = try shown(Self.path, #""messages":[\#(messages.joined(separator: ","))]"#)
            #expect(texts.first { !$0.contains("too many images") } == first)
        }
    }

    @Test func `old messages take their images with them, and a saved chat keeps them`() throws {
        let image = try call(url: Self.png).request().images[0]
        var chat = Chat(messages: [])
        for (text, images) in [("a", [image]), ("b", []), ("c", [image, image])] {
            chat.ask(text, about: images)
        }
        let shorter = try #require(chat.withoutOldest(byteCount: 500) { _ in 1_000 })
        #expect(shown(shorter) == ["b", "<1><2>c"] && shorter.shownImages.count == 2)
        let url = chat.savedMessages[0].at("content.0.image_url.url")?.string
        #expect(url == "data:image/png;base64," + Self.png)
        #expect(try Chat(saved: chat.savedMessages) == chat)
    }

    @Test func `progress keeps a stream alive and leaves a whole response alone`() throws {
        let progress = ImageProgress(model: "m", doneTileCount: 3, tileCount: 13, share: 0.259)
        for path in [Self.path, "/v1/messages", "/v1/responses", "/api/chat"] {
            func body(stream: Bool, _ events: [AnswerEvent]) throws -> String {
                let messages = #"[{"role":"user","content":"a"}]"#
                let fields = #""model":"m","messages":\#(messages),"input":"a","stream":\#(stream)"#
                return try TestCall(path, "{\(fields)}").body(events + AnswerEvent.answer("b"))
            }
            #expect(try body(stream: false, [.encoding(progress)]) == body(stream: false, []))
            let start = try body(stream: true, [.encoding(progress)]).prefix { $0 != "\n" }
            #expect(
                path == "/api/chat"
                    ? start.contains(#""content":""},"done":false"#)
                    : start == #": encoding {"tilesDone":3,"tiles":13,"share":0.250}"#, "\(start)")
        }
    }

    @Test(.slow) func `only images may make a body larger than 16 MiB`() throws {
        let filler = String(repeating: "A", count: 16 * 1_024 * 1_024)
        #expect(try call(url: Self.png + filler).request().images.count == 1)
        #expect(
            try TestCall("/v1/completions", #"{"prompt":"\#(filler)"}"#).error().kind == .tooLarge)
    }
}
