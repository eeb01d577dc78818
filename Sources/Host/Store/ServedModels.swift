public import Platform
public import Primitives

/// The models that the installed service serves unless the administrator overrides the list: those
/// added with `--service`, newest first.
///
///     BORED_MODELS=DIGEST,DIGEST,...
///
/// systemd reads the file as root, so it is kept where only root can write.
public struct ServedModels: Sendable {
    /// The configuration directory of the installed systemd service.
    public static let folder = "/etc/bored"
    private static let path = folder + "/models.env"
    private static let variable = "BORED_MODELS="

    public private(set) var digests: [Digest]

    /// Reads the list of models that the installed service serves from `models.env`; empty if the
    /// file does not exist.
    public init() {
        let text = Files.text(Self.path) ?? ""
        digests =
            !text.hasPrefix(Self.variable)
            ? []
            : text.dropFirst(Self.variable.count).split(separator: ",").compactMap { word in
                Bytes32(hexadecimal: word).map { Digest($0) }
            }
    }

    /// Puts a model first in the installed service's list of served models and saves the list,
    /// dropping the oldest model if there are more than a node may serve.
    public mutating func add(_ digest: Digest) throws(DataError) {
        digests = Array(([digest] + digests.filter { $0 != digest }).prefix(Limits.modelsPerNode))
        try save()
    }

    public mutating func remove(_ digest: Digest) throws(DataError) {
        digests.removeAll { $0 == digest }
        try save()
    }

    private func save() throws(DataError) {
        do throws(SystemError) {
            // Without the file the node serves the embedded model.
            guard !digests.isEmpty else { return try Files.remove(Self.path) }
            try Files.makeDirectory(Self.folder)
            let text = Self.variable + digests.map(\.description).joined(separator: ",") + "\n"
            try Files.write(Array(text.utf8), to: Self.path)
        } catch { throw DataError(error) }
    }
}
