/// How well some layers fit the memory of a client's computer, from worst to best.
public enum Fit: Comparable, Sendable {
    case tooLarge
    /// They run, but may be read from disk for every token.
    case tight
    /// They leave a quarter of the memory, and so run well.
    case comfortable
    /// They leave half of it, so other computers would not run them any better.
    case ample

    public init(byteCount: UInt64, in memoryByteCount: UInt64) {
        self =
            if byteCount <= memoryByteCount / 2 {
                .ample
            } else if byteCount <= memoryByteCount / 4 * 3 {
                .comfortable
            } else {
                byteCount <= memoryByteCount ? .tight : .tooLarge
            }
    }
}
