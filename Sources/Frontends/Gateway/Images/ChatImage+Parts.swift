import Chats
import Images
import JSON
import Primitives

extension ChatImage {
    /// Why a content part of a request holds no usable image, as a sentence with the remedy.
    struct Problem: Error {
        let sentence: String

        fileprivate static let missing = Problem(
            sentence: "It has no data. Send the file's contents in base64.")
        fileprivate static let remote = Problem(
            sentence: "This server fetches no URLs and stores no files. Send the file's contents "
                + "in base64, such as data:image/png;base64,DATA.")
        fileprivate static let notBase64 = Problem(
            sentence: "Its data is not valid base64. Send the file's contents, such as "
                + "data:image/png;base64,DATA.")
    }

    /// Reads the image in a content part of the OpenAI chat, Responses or Anthropic API.
    init(part: RequestFields, name: String) throws(Problem) {
        let (link, source) = (part["image_url"], part["source"])
        let places = [link, link?["url"], source?["data"], source?["url"], part["url"]]
        guard let text = places.lazy.compactMap({ $0?.string }).first else {
            throw (part["file_id"] ?? source?["file_id"]) == nil ? .missing : .remote
        }
        try self.init(encoded: text, name: name)
        if (link?["detail"] ?? part["detail"])?.string == "low" {
            tokenLimit = Limits.lowDetailTokenCount
        }
    }

    /// Reads an image from a data URL or from bare base64. The file's own signature decides its
    /// format, whatever MIME type the URL states.
    init(encoded text: String, name: String) throws(Problem) {
        var data = Array(text.utf8).drop { $0 <= UInt8(ascii: " ") }
        let start = String(decoding: data.prefix(256), as: UTF8.self).lowercased()
        if start.hasPrefix("data:") {
            guard let comma = data.firstIndex(of: UInt8(ascii: ",")) else { throw .missing }
            data = data[(comma + 1)...]
        } else if start.contains(":") {
            throw .remote
        }
        guard let bytes = Base64.bytes(of: data) else { throw .notBase64 }
        guard !bytes.isEmpty else { throw .missing }
        do throws(ImageError) { self.init(try ImageFile(bytes), name: name) } catch {
            throw Problem(sentence: "\(error)")
        }
    }

    /// An image as a content part of OpenAI's chat API, with its file in a data URL.
    var part: JSONValue {
        let type = "\(file.format)".lowercased()
        var link = JSONObject()
        link.add(.string("data:image/\(type);base64," + Base64.text(of: file.bytes)), for: "url")
        if tokenLimit != nil { link.add(.string("low"), for: "detail") }
        return .members(["type": .string("image_url"), "image_url": .object(link)])
    }
}
