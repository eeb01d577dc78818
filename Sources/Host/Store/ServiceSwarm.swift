public import Discovery
import Glibc
public import Identity
public import Platform
import Primitives

/// The files that tell this computer's users which swarm the installed service has joined, and let
/// their commands join it too. The node writes them in its data directory. Those that root writes
/// take precedence, and then only root can choose another swarm.
///
///     /etc/bored/swarm    the swarm's name; anyone can read it
///     /etc/bored/member   in a fleet, the invite code with the member's signing key, and on a
///                         second line that key's proof-of-work nonce
public enum ServiceSwarm {
    public static let namePath = ServedModels.folder + "/swarm"
    public static let memberPath = ServedModels.folder + "/member"
    public static let nodeSettingsPath = SystemService.node.settingsPath
    /// The environment variables that override the swarm that the installed service has joined.
    public static let variables = ["BORED_JOIN", "BORED_FLEET", "BORED_SWARM"]

    public static let namePaths = [namePath, Installation.path + "/swarm"]
    public static let memberPaths = [memberPath, Installation.path + "/member"]

    /// Whether root has chosen the installed service's swarm.
    public static var isChosenByRoot: Bool {
        Files.byteCount(namePath) != nil
            || !overrides(in: (try? FileBytes.read(nodeSettingsPath)) ?? []).isEmpty
    }

    /// Records the invite code that the installed node is running with, if any.
    public static func announce(_ invitation: Invitation?, keys: NodeKeys) throws(SystemError) {
        let member = invitation.flatMap { $0.certificate == nil ? nil : memberText($0, keys) }
        let files: [(text: String?, path: String, mode: mode_t)] = [
            (invitation.map { $0.swarm.name + "\n" }, namePaths[1], 0o644),
            (member, memberPaths[1], 0o640),
        ]
        for (text, path, mode) in files {
            if let text {
                guard (try? FileBytes.read(path)) != Array(text.utf8) else { continue }
                try Files.write(Array(text.utf8), to: path, mode: mode)
            } else {
                try Files.remove(path)
            }
        }
    }

    private static func memberText(_ invitation: Invitation, _ keys: NodeKeys) -> String {
        var shared = invitation
        shared.secret = invitation.secret ?? keys.signingSeed
        return "\(shared.text)\n\(invitation.secret == nil ? keys.puzzleNonce : 0)\n"
    }

    /// Records for this computer's users the swarm that the installed service has joined.
    ///
    /// - Parameters:
    ///   - keys: The service's own keys, whose signing key is shared if the invite code is for it.
    ///   - reader: A user who may read the fleet membership besides the service's group.
    ///   - folder: The service's data directory, which belongs to that group.
    public static func publish(
        _ invitation: Invitation, keys: NodeKeys, reader: UserAccount, folder: String
    ) throws(DataError) {
        do throws(SystemError) {
            try Files.makeDirectory(ServedModels.folder)
            // The name comes first: commands that find it without a membership refuse to run.
            try write(invitation.swarm.name + "\n", to: namePath, mode: 0o644, owner: (0, 0))
            guard invitation.certificate != nil else { return try Files.remove(memberPath) }
            let group = Files.owner(of: folder)?.group ?? 0
            try write(
                memberText(invitation, keys), to: memberPath, mode: 0o440, owner: (reader.id, group)
            )
        } catch { throw DataError(error) }
    }

    /// Removes the record of the swarm that the installed service has joined, and the fleet
    /// membership that it shared with this computer's users.
    public static func withdraw() throws(DataError) {
        do throws(SystemError) {
            try Files.remove(memberPath)
            try Files.remove(namePath)
        } catch { throw DataError(error) }
    }

    /// Comments out the lines of `node.env` and `serve.env` that choose a swarm, because they would
    /// override the one that the service joins. Returns the paths of the files that changed.
    public static func disableOverrides() throws(DataError) -> [String] {
        var changed: [String] = []
        for path in SystemService.allCases.map(\.settingsPath) {
            guard let mode = Files.permissions(path)?.mode, let owner = Files.owner(of: path) else {
                continue
            }
            let old = try FileBytes.read(path).split(
                separator: 0x0A, omittingEmptySubsequences: false)
            let new = old.map { choosesSwarm($0) ? [UInt8(ascii: "#")] + $0 : $0 }
            guard new != old else { continue }
            do throws(SystemError) {
                try write(Array(new.joined(separator: [0x0A])), to: path, mode: mode, owner: owner)
            } catch { throw DataError(error) }
            changed.append(path)
        }
        return changed
    }

    /// The variables that choose a swarm in the contents of a systemd environment file.
    public static func overrides(in bytes: [UInt8]) -> [String: String] {
        let file = EnvironmentFile(bytes)
        return variables.reduce(into: [:]) { values, name in
            if let value = file[name], !value.isEmpty { values[name] = value }
        }
    }

    private static func choosesSwarm(_ line: ArraySlice<UInt8>) -> Bool {
        let file = EnvironmentFile(Array(line))
        return variables.contains { file[$0] != nil }
    }

    private static func write(
        _ text: String, to path: String, mode: mode_t, owner: (user: uid_t, group: gid_t)
    ) throws(SystemError) {
        try write(Array(text.utf8), to: path, mode: mode, owner: owner)
    }

    /// Replaces a file atomically, giving it its owner and mode before it gets its name.
    static func write(
        _ bytes: [UInt8], to path: String, mode: mode_t, owner: (user: uid_t, group: gid_t)
    ) throws(SystemError) {
        let temporary = path + ".new"
        var file = try NewFile(at: temporary, mode: 0o600, isDurable: true)
        try file.append(bytes)
        // The C string outlives the calls.
        guard unsafe chown(temporary, owner.user, owner.group) == 0,
            unsafe chmod(temporary, mode) == 0
        else { throw .last("set the owner of \(path)") }
        try file.name(path)
    }
}
