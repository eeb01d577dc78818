public import Platform
public import Primitives

/// What the node of the installed service serves unless the administrator says otherwise: models
/// that were brought in by `--service`, the newest first.
///
///     BORED_MODELS=DIGEST,DIGEST,...
///
/// systemd reads the file with the rights of root, so it lies where only root can write.
public struct ServedModels: Sendable {
    /// The settings' folder of the service.
    public static let folder = "/etc/bored"
    private static let path = folder + "/models.env"
    private static let variable = "BORED_MODELS="

    public private(set) var digests: [Digest]

    /// What the file says now; nothing where there is none.
    public init() {
        let text = Files.text(Self.path) ?? ""
        digests =
            !text.hasPrefix(Self.variable)
            ? []
            : text.dropFirst(Self.variable.count).split(separator: ",").compactMap { word in
                Bytes32(hexadecimal: word).map { Digest($0) }
            }
    }

    /// Puts a model before all others. The oldest go where there are more than a node may serve.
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
