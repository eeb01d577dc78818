import Chats
import Gateway
import Generating
import Identity
import JSON
import MeshSession
import Platform
import Primitives
import Sensors
import Store
import Wire

/// The mesh status that the web UI shows next to the chat.
extension MeshView {
    /// Serializes the mesh status for the web UI as JSON. `energy` is the local node's energy use,
    /// and `price` is the configured price per kilowatt-hour.
    func page(
        _ gateway: GatewaySettings, energy: EnergyCounters?, price: Double?
    ) -> GatewayReply {
        let settings = gateway.service.session
        var line = health.json
        line.add("isAlone", settings.isAlone)
        line.add("ownModels", ownModels)
        line.add("fleet", fleet.json)
        line.add("findings", gateway.diagnose(self).map(\.json))
        if let name = gateway.service.settledDefaultModel { line.add("defaultModel", name) }
        line.add("memoryMebibytes", Int(clamping: MachineMemory.byteCount >> 20))
        line.add("isShared", gateway.phones.sharing.key != nil)
        line.add("isInstalled", gateway.isInstalled)
        let stored = settings.store.models().filter {
            ($0.isKept || $0.hasAllPieces) && $0.isReadable && $0.generatesText
                && $0.supersededBy == nil
        }
        line.add("storedModels", stored.map(\.manifest.name))
        // Of several models with one name, requests get the first.
        let listed = stored.map { ModelTraits($0.manifest, chatTemplate: nil) } + models
        var names: Set<String> = []
        let seeing = listed.filter { names.insert($0.name).inserted && $0.acceptsImages }
        line.add("visionModels", seeing.map(\.name))
        let budget = ModelBudget(
            nodes: (try? JSONValue(parsing: Array(line.text.utf8)))?["nodes"]?.array ?? [],
            localNode: settings.findNode()?.id.description,
            machineByteCount: MachineMemory.byteCount)
        line.add("suggestedFor", budget.json)
        let known = KnownModel.fitting(into: UInt64(budget.mebibyteCount) << 20)
        line.add("suggestions", known.map(\.json))
        if let energy, let each = energy.positionsPerJoule {
            var cost = JSONLine()
            cost.add("tokensPerJoule", each)
            if let money = price.flatMap(energy.price(ofMillionAt:)) {
                cost.add("pricePerMillionTokens", money)
            }
            line.add("energy", cost)
        }
        if let curated = LocalReports(gateway).curated() { line.add("curated", curated) }
        return GatewayReply(body: line.text)
    }
}

/// A popular model on Hugging Face that the web UI and `bored run` can suggest.
package struct KnownModel {
    var name: String
    /// A suggested model's Hugging Face repository of GGUF files, which includes a Q4_K_M
    /// quantization.
    var repository: String
    /// The size of a suggested model's Q4_K_M file, in megabytes.
    var megabyteCount: Int
    /// A few words that describe a suggested model in the web UI.
    package var about: String

    /// The models that the web UI can suggest, from smallest to largest. Mixture-of-experts models
    /// run as fast as much smaller ones.
    private static let all = [
        KnownModel(
            name: "Qwen3.5 0.8B", repository: "unsloth/Qwen3.5-0.8B-GGUF", megabyteCount: 533,
            about: "good for a first test"),
        KnownModel(
            name: "Qwen3.5 2B", repository: "unsloth/Qwen3.5-2B-GGUF", megabyteCount: 1_281,
            about: "small and fast"),
        KnownModel(
            name: "Qwen3 4B Instruct", repository: "unsloth/Qwen3-4B-Instruct-2507-GGUF",
            megabyteCount: 2_497, about: "responds without reasoning"),
        KnownModel(
            name: "Qwen3.5 9B", repository: "unsloth/Qwen3.5-9B-GGUF", megabyteCount: 5_681,
            about: "reasoning model"),
        KnownModel(
            name: "gpt-oss 20B", repository: "unsloth/gpt-oss-20b-GGUF", megabyteCount: 11_600,
            about: "reasoning model, fast for its size"),
        KnownModel(
            name: "Qwen3.5 35B", repository: "unsloth/Qwen3.5-35B-A3B-GGUF",
            megabyteCount: 22_016, about: "reasoning model, fast for its size"),
        KnownModel(
            name: "Qwen3.5 122B", repository: "unsloth/Qwen3.5-122B-A10B-GGUF",
            megabyteCount: 76_000, about: "needs a lot of memory"),
    ]

    package var byteCount: Int { megabyteCount * 1_000_000 }
    package var command: String { "bored pull \(repository):Q4_K_M" }

    /// The three largest of the web UI's suggested models that fit in the given memory, largest
    /// first.
    package static func fitting(into memory: UInt64) -> [KnownModel] {
        all.filter { $0.byteCount <= memory }.suffix(3).reversed()
    }

    /// Describes a suggested model for the web UI, with the command that downloads it.
    var json: JSONLine {
        var line = JSONLine()
        line.add("name", name)
        line.add("byteCount", byteCount)
        line.add("repository", repository)
        line.add("source", "\(repository):Q4_K_M")
        line.add("command", command)
        line.add("about", about)
        return line
    }
}
