import Primitives
import Store
import Workloads

extension OptionSpecification {
    static let jobs = OptionSpecification(
        .jobs, .list("WHO"),
        "run sandboxed programs for: fleet, a publisher's signing key, or any "
            + "(default: none)", variable: "jobs")
}

extension Settings {
    /// Whose sandboxed programs a node may run, from `--jobs`.
    func jobPermission() throws(UsageError) -> JobPermission {
        var permission = JobPermission.nobody
        let words = list(.jobs).flatMap { $0.split { $0 == "," || $0.isWhitespace } }
        for word in words.map({ $0.lowercased() }) where word != "none" {
            if word == "any" {
                permission.allowsAnyone = true
            } else if word == "fleet" || word == "circle" {
                permission.allowsCircle = true
            } else if let key = Bytes32(hexadecimal: word) {
                permission.publishers.append(PublicKey(key))
            } else {
                throw UsageError(
                    "--jobs takes fleet, any, none, or the signing key that bored key "
                        + "shows on the publisher's computer, not '\(word)'.")
            }
        }
        return permission
    }

    /// A warning if `--jobs` allows jobs that this computer can't run.
    func jobWarnings() throws(UsageError) -> [Finding] {
        guard try jobPermission() != .nobody, let advice = WebAssemblyWorkload.missingRuntime
        else { return [] }
        return [Finding(.jobs, .hint, "No job can run.", "--jobs is set, but \(advice).")]
    }
}
