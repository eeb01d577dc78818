public import TextGeneration

extension Answer {
    /// What the user should know about a finished response.
    public var notices: [String] {
        let warning =
            "not verified: strangers computed this response; --check twice requires a check"
        return [LinkText.uploadAdvice(for: self), stats.isUnverified ? warning : nil]
            .compactMap { $0 }
    }
}
