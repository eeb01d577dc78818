import TestFigures
import Testing

/// Tests attaching images to a chat in the web UI, in a headless browser.
@Suite struct PageImageTests {
    @Test(.slow(requiring: hasBrowser, "needs a browser: sudo apt-get install chromium python3"))
    func `images are sent unchanged and kept with their chat, and text outlasts them`() throws {
        let seen = try usePage("attach_images.py")
        #expect(seen == Self.expected, "\(seen)")
    }

    private static let textOnly =
        "boredling doesn't accept images. Choose a model that does, such as qwen3-4b."

    private static let expected: [String: String] = [
        "HEIC": "a.jpg is in HEIC format, which is not supported. Convert it to JPEG, PNG or WebP.",
        "damaged": "b.png is damaged or can't be read. Download or export it again.",
        "text model": textOnly,
        "its buttons": "2",
        "after switching": textOnly,
        "progress": "Encoding images: 25%",
        "shown": "photo.png 11 | drawing 19 | pasted.webp 19",
        "sent unchanged": "True",
        "stored after deleting": "0",
        "sent after importing": "True",
        "removed by editing": "True",
        "light buttons": "true | false",
        "phone buttons": "true | true",
        "full": "Browser storage is full, so only a small copy of an image is saved with its chat.",
        "sent all the same": "True",
        "originals left": "[True, False]",
        "told": "The model saw a small copy of an image whose original is no longer stored.",
        "stored after overlapping writes": "1",
        "evicted": "Browser storage is full, so only small copies of your oldest images stay "
            + "saved. “Export all” now to keep the originals.",
        "complaints": "[]",
    ]
}
