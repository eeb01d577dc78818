import Chats
import Images
import Platform
import Primitives

extension OptionSpecification {
    static let imageTokens = OptionSpecification(
        .imageTokens, .value("N"),
        "scale each image down to at most N tokens, which is faster but shows less detail")
}

extension ChatImage {
    /// Reads an image file that the user named, and checks its headers.
    init(path: String) throws {
        guard !Files.isDirectory(path) else {
            throw CommandError("\(path) is a directory. Name an image file in it.")
        }
        try self.init(FileBytes.read(path, limit: Limits.imageFileByteCount), path: path)
    }

    /// Reads the image that a value of `--image` names; `-` means standard input.
    init(option: String) throws {
        guard option == "-" else {
            try self.init(path: option)
            return
        }
        guard let bytes = Console.readBytes(limit: Limits.imageFileByteCount) else {
            throw CommandError(ImageError.tooManyBytes.description)
        }
        try self.init(bytes, path: "standard input")
    }

    private init(_ bytes: [UInt8], path: String) throws {
        do throws(ImageError) { self.init(try ImageFile(bytes), name: path) } catch {
            throw CommandError(InvalidRequest.image(error, name: path).description)
        }
    }
}

extension ProgressBar {
    /// Shows how far the encoding of a prompt's images has come, on a terminal only.
    mutating func show(_ progress: ImageProgress) {
        guard Self.isPossible else { return }
        guard progress.share < 1 else { return clear() }
        // The bar is written directly, and must not overtake queued notices.
        Console.flush()
        let tiles = ": \(progress.doneTileCount) of \(progress.tileCount) tiles"
        show(progress.share, "encoding images" + (progress.tileCount > 1 ? tiles : ""))
    }
}
