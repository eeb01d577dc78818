import Primitives
import Tokenizers

/// A key of PEFT's `alpha_pattern`: a regular expression that must match the end of a module's
/// name, from the start or from after a dot.
struct ModulePattern {
    private let text: String
    private let pattern: NamePattern

    init(_ text: String) throws(AdapterError) {
        guard let pattern = NamePattern("^(?:.*\\.)?(?:\(text))$") else {
            throw .damaged("'\(text.prefix(80))' in alpha_pattern is not a regular expression")
        }
        (self.text, self.pattern) = (text, pattern)
    }

    func matches(_ module: String) throws(AdapterError) -> Bool {
        guard let result = pattern.matches(module, stepCount: Limits.adapterPatternStepCount) else {
            throw AdapterError(
                "'\(text.prefix(80))' in alpha_pattern takes too long to match. Replace it with "
                    + "the names of the modules.")
        }
        return result
    }
}
