import Chats
import JSON

extension ImageProgress {
    /// The progress of image encoding as a comment in a stream of server-sent events. The web UI
    /// displays it, and for other clients it is a keepalive.
    var comment: String {
        var line = JSONLine()
        line.add("tilesDone", doneTileCount)
        line.add("tiles", tileCount)
        line.add("share", (share * 100).rounded(.down) / 100)
        return ": encoding \(line.text)\n\n"
    }
}
