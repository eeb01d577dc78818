import CPCRE2

/// A regular expression from a model's configuration that selects short names, such as those of
/// modules. Its syntax is PCRE2's, which includes Python's.
@safe public final class NamePattern {
    private let code: OpaquePointer

    /// Compiles a regular expression. Returns nil if `text` is not a valid one.
    public init?(_ text: String) {
        let pattern = Array(text.utf8)
        var (error, offset) = (CInt(0), 0)
        // The array and both variables outlive the call.
        guard let code = unsafe pcre2_compile_8(pattern, pattern.count, 0, &error, &offset, nil)
        else { return nil }
        unsafe self.code = code
    }

    // Compiled in `init` and freed only here.
    deinit { unsafe pcre2_code_free_8(code) }

    /// Whether the pattern matches a name, or nil if deciding that takes more than `stepCount`.
    public func matches(_ name: String, stepCount: UInt32) -> Bool? {
        // Both are used only in this call.
        let data = unsafe pcre2_match_data_create_8(1, nil)
        let context = unsafe pcre2_match_context_create_8(nil)
        defer {
            unsafe pcre2_match_data_free_8(data)
            unsafe pcre2_match_context_free_8(context)
        }
        _ = unsafe pcre2_set_match_limit_8(context, stepCount)
        let bytes = Array(name.utf8)
        let result = unsafe pcre2_match_8(code, bytes, bytes.count, 0, 0, data, context)
        return result >= PCRE2_ERROR_NOMATCH ? result >= 0 : nil
    }
}
