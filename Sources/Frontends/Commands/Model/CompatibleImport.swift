import Checkpoints
import Platform
import Store

extension OptionSpecification {
    static let compatible = OptionSpecification(
        "compatible", .flag,
        "expand newer quantizations so that older nodes can serve the model; implies --text-only")
}

extension ModelOutline {
    /// Reads the layout that a checkpoint would have after an import with a command's options.
    init(_ checkpoint: Checkpoint, _ settings: Settings) throws(DataError) {
        var checkpoint = checkpoint
        if settings.flag("compatible") { checkpoint.storagePolicy = .compatible }
        try self.init(checkpoint)
    }
}

extension ModelStore {
    /// Returns a checkpoint with the storage policy that an import command's options select.
    func prepared(_ checkpoint: Checkpoint, _ settings: Settings) -> Checkpoint {
        prepared(
            checkpoint, name: settings.string("name"), isCompatible: settings.flag("compatible"))
    }

    /// Returns a checkpoint with the storage policy for its import. A model that is already stored
    /// in the older weight formats keeps them, so that importing it again changes nothing.
    func prepared(_ checkpoint: Checkpoint, name: String?, isCompatible: Bool) -> Checkpoint {
        var checkpoint = checkpoint
        let isStored = !isCompatible && hasCompatibleImport(of: checkpoint, name: name)
        if isStored {
            Console.note(
                "(The stored model of this name is in the larger formats of older nodes, and stays "
                    + "so. To shrink it, remove it with bored model remove and import it again.)")
        }
        if isCompatible || isStored { checkpoint.storagePolicy = .compatible }
        return checkpoint
    }
}
