import Platform
import Primitives
import Store

extension Settings {
    /// The options of `bored node` that offer more than this computer has.
    func unmetLimits(store: ModelStore) throws -> [Finding] {
        let resources = [
            (OptionName.memory, "memory", MachineMemory.byteCount),
            (.cache, "memory", MachineMemory.byteCount),
            (.curatedMemory, "memory", MachineMemory.byteCount),
            (.disk, "disk space", store.diskRoom?.whole ?? .max),
        ]
        var excesses = try resources.compactMap {
            option, resource, available -> (String, String, String)? in
            guard let offered = try byteCount(option), offered > available else { return nil }
            return ("--\(option) SIZE", sizeText(offered), "\(size(available)) of \(resource)")
        }
        if case let count = try threadCount(), count > MachineCPUs.count {
            excesses.append(("--threads N", "\(count)", counted(MachineCPUs.count, "CPU")))
        }
        return excesses.map { option, offered, available in
            Finding(
                .limits, .hint,
                "\(option.prefix { $0 != " " }) is \(offered), but only \(available) can be used.",
                "Lower it with \(Installation.command(setting: option)).")
        }
    }
}
