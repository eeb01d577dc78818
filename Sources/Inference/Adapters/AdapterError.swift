import Checkpoints

/// The reason that an adapter can't be read or merged, with its remedy, in whole sentences.
public struct AdapterError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    package init(_ text: String) {
        // The text quotes the adapter's files, and is shown on a terminal.
        let shown = text.unicodeScalars.filter { $0.properties.generalCategory != .control }
        description = String(String.UnicodeScalarView(shown))
    }

    /// An error for a valid adapter that only the library that trained it can merge.
    static func unsupported(_ cause: String) -> AdapterError {
        AdapterError(
            "\(cause), which is not supported. Merge the adapter with PEFT's merge_and_unload(), "
                + "save the model, and import that.")
    }

    static func damaged(_ cause: String) -> AdapterError {
        AdapterError("\(cause). Download or save the adapter again.")
    }

    /// Runs a step that reads an adapter's files, and converts its error.
    static func reading<Value>(_ step: () throws(CheckpointError) -> Value) throws(AdapterError)
        -> Value
    {
        do { return try step() } catch { throw AdapterError("\(error)") }
    }
}
