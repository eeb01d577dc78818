public import Glibc

/// Converts between strings and the wide characters of C libraries.
public enum WideText {
    /// The characters of a text, followed by a terminating zero.
    public static func characters(of text: String) -> [wchar_t] {
        text.unicodeScalars.map { wchar_t($0.value) } + [0]
    }

    /// Decodes wide characters. An invalid one becomes U+FFFD.
    public static func text(of characters: [wchar_t]) -> String {
        var scalars = String.UnicodeScalarView()
        for character in characters {
            scalars.append(UInt32(exactly: character).flatMap(Unicode.Scalar.init) ?? "\u{FFFD}")
        }
        return String(scalars)
    }
}
