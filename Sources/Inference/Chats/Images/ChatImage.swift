import Identity
public import Images
public import Primitives

/// An image in a chat. Its file's headers have been checked, but its pixels are not decoded.
public struct ChatImage: Hashable, Sendable {
    public let file: ImageFile
    /// The hash of an image's file, under which its embedding is cached.
    public let digest: Digest
    /// What error messages call an image: its path, or its place in an API request.
    public let name: String
    /// The most tokens that the client wants an image to take, or nil for the server's default.
    public var tokenLimit: Int?
    /// Whether a note may stand in for the image if it can't be used. That holds for one from a
    /// tool or an earlier message, which the user can't remove from the chat.
    public var isOptional = false

    public init(_ file: ImageFile, name: String) {
        self.file = file
        self.name = name
        digest = Digest.of(file.bytes, for: .blob)
    }

    public static func == (left: ChatImage, right: ChatImage) -> Bool {
        left.digest == right.digest && left.tokenLimit == right.tokenLimit
            && left.isOptional == right.isOptional
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(digest) }
}
