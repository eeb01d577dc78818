import Circle
import MeshSession
import Platform
import Primitives
import Store
import Wire

/// What an import asks of the user's other computers. Those that don't respond have nothing.
final class OtherComputers {
    private let destination: any ImportDestination
    private var askedNames: Set<String> = []
    private var borrowed: [Digest] = []

    init(_ destination: any ImportDestination) { self.destination = destination }

    private func visit(
        isBrief: Bool = true, _ body: (inout CircleVisit, FleetReport, ModelStore) throws -> Void
    ) throws {
        try destination.change { directory in
            guard var visit = try? destination.visitHome(from: directory, isBrief: isBrief) else {
                return
            }
            var isInterrupted = false
            do {
                let report = try visit.report(beside: directory.nodeOfStore)
                try body(&visit, report, ModelStore(in: directory))
            } catch {
                if case ModelManagementError.interrupted = error { isInterrupted = true }
            }
            visit.finish()
            if isInterrupted { throw ModelManagementError.interrupted }
        }
    }

    /// Puts the manifest and the record of another computer's model of this name into the store,
    /// so that an import treats that model like one of this computer's.
    func borrowNamesake(_ name: String) throws {
        guard askedNames.insert(name).inserted else { return }
        let isHere = try destination.change { directory in
            ModelStore(in: directory).models().contains {
                $0.manifest.name == name && $0.isComplete.contains(true)
            }
        }
        guard !isHere else { return }
        try visit { visit, report, store in
            guard let model = report.models(meantBy: name).first?.about, model.name == name,
                !model.isBuiltIn,
                report.others.contains(where: { $0.inventory.copy(of: model.model) != nil })
            else { return }
            if !store.contains(model.model) { borrowed.append(model.model) }
            _ = try visit.findModel(model.model.description)
            try visit.adoptRecord(of: model.model)
        }
    }

    /// Removes the borrowed manifests that the import has neither filled nor updated.
    func returnNamesakes() {
        try? destination.change { directory in
            let store = ModelStore(in: directory)
            for model in store.models()
            where borrowed.contains(model.manifest.digest) && !model.isComplete.contains(true)
                && !model.isOutdated
            {
                try store.delete(model.manifest.digest)
            }
        }
    }

    /// The pieces of a model that other computers store, whether or not they are running.
    func pieces(of model: ModelManifest) throws -> Set<PieceEntry> {
        var found: Set<PieceEntry> = []
        try visit { _, report, _ in found = Self.pieces(of: model, on: report.others) }
        return found
    }

    /// Copies a model's missing pieces, if the running computers have all of them.
    func copy(_ model: StoredModel, progress: (Int, Int) -> Void) throws {
        try visit(isBrief: false) { visit, report, _ in
            let running = report.others.filter { $0.state != nil }
            guard model.missingPieces.isSubset(of: Self.pieces(of: model.manifest, on: running))
            else { return }
            try visit.copy(
                try visit.findModel(model.manifest.digest.description), progress: progress)
        }
    }

    private static func pieces(of model: ModelManifest, on members: [FleetSnapshot.Member])
        -> Set<PieceEntry>
    {
        let copies = members.compactMap { $0.inventory.copy(of: model.digest) }
        return Set(copies.flatMap { zip(model.pieces, $0.hasPiece).filter(\.1).map(\.0) })
    }
}

extension StoredModel {
    var missingPieces: Set<PieceEntry> {
        Set(zip(manifest.pieces, isComplete).filter { !$1 }.map(\.0))
    }
}

extension FleetReport {
    /// The local node may still list what has just been deleted, or has turned out to be damaged.
    fileprivate var others: [FleetSnapshot.Member] {
        snapshot.members.filter { $0.inventory.node != localNode?.id }
    }
}
