import CPCRE2
import Primitives

/// A key of PEFT's `alpha_pattern`: a regular expression that must match the end of a module's
/// name, from the start or from after a dot.
@safe final class ModulePattern {
    private let text: String
    private let code: OpaquePointer

    init(_ text: String) throws(AdapterError) {
        let pattern = Array("^(?:.*\\.)?(?:\(text))$".utf8)
        var (error, offset) = (CInt(0), 0)
        // The array and both variables outlive the call.
        guard let code = unsafe pcre2_compile_8(pattern, pattern.count, 0, &error, &offset, nil)
        else {
            throw .damaged("'\(text.prefix(80))' in alpha_pattern is not a regular expression")
        }
        self.text = text
        unsafe self.code = code
    }

    // Compiled in `init` and freed only here.
    deinit { unsafe pcre2_code_free_8(code) }

    func matches(_ module: String) throws(AdapterError) -> Bool {
        // Both are used only in this call.
        let data = unsafe pcre2_match_data_create_8(1, nil)
        let context = unsafe pcre2_match_context_create_8(nil)
        defer {
            unsafe pcre2_match_data_free_8(data)
            unsafe pcre2_match_context_free_8(context)
        }
        _ = unsafe pcre2_set_match_limit_8(context, Limits.adapterPatternStepCount)
        let name = Array(module.utf8)
        let result = unsafe pcre2_match_8(code, name, name.count, 0, 0, data, context)
        guard result >= PCRE2_ERROR_NOMATCH else {
            throw AdapterError(
                "'\(text.prefix(80))' in alpha_pattern takes too long to match. Replace it with "
                    + "the names of the modules.")
        }
        return result >= 0
    }
}
