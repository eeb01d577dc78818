/// A part of `bored help`: the everyday commands, or those for one purpose. A command that another
/// has replaced is in no topic, and only `bored help all` lists it.
struct HelpTopic {
    let name: String
    let summary: String
    let commands: [String]

    static let everyday = [
        "run", "pull", "list", "rm", "status", "invite", "join", "revoke", "page", "pause",
        "resume",
    ]

    static let all = [
        HelpTopic(
            name: "models", summary: "plan, import, pin, inspect and move models",
            commands: [
                "pull", "list", "ps", "show", "stop", "rm", "model plan", "model import",
                "model load",
                "model list", "model remove", "model move", "model export",
            ]),
        HelpTopic(
            name: "tasks",
            summary: "prompts, coding agents, embeddings, fine-tuning, jobs, the APIs",
            commands: [
                "chat", "prompt", "launch", "batch", "embed", "rerank", "train", "job run",
                "job list", "job follow", "job cancel", "serve",
            ]),
        HelpTopic(
            name: "computer", summary: "this computer's limits, and finding faults",
            commands: [
                "service set", "service unset", "service show", "node", "leave", "fleet list",
                "doctor", "health", "logs",
                "presence", "counters", "devices", "key", "clear-cache",
            ]),
        HelpTopic(
            name: "operators", summary: "members, policies and billing of a fleet; curated swarms",
            commands: [
                "new", "invite", "admit", "token", "list", "renew", "revoke", "delegate", "apply",
                "policy", "rollback", "set", "status", "collect", "export", "import", "statement",
                "adjust", "verify", "backup", "restore", "rendezvous",
            ].map { "fleet " + $0 }
                + ["add", "list", "set", "rotate", "revoke"].map { "api-key " + $0 }
                + ["earnings", "curate"]),
        HelpTopic(
            name: "tools", summary: "the demo, the simulator, benchmarks and model internals",
            commands: [
                "demo", "simulate", "bench", "audit", "model info", "model tokenize",
                "model render",
                "model logits", "model generate", "model perplexity", "help",
            ]),
    ]
}

/// The headings under which commands with many options list them.
enum OptionGroups {
    static let all: KeyValuePairs<String, [OptionName]> = [
        "sampling": [
            .temperature, .topP, .topK, .minP, .repetitionPenalty, .frequencyPenalty,
            .presencePenalty, .logitBias, .logprobs,
        ],
        "privacy and verification": [.alone, .private, .privateLayers, .check, .trust],
        "when to serve others": OptionSpecification.policy.map(\.name),
        "in a curated swarm": CuratedNodeOptions.limits.map(\.name),
        "speed": [
            .threads, .kernel, .device, .deviceMemory, .cache, .keep, .draft, .activations,
            .kvCache, .expertMemory, .draftLimit, .tensorParallel, .as,
        ],
        "network": [
            .peer, .join, .fleet, .swarm, .region, .advertise, .noLocalDiscovery,
            .noPortMapping, .noRelay, .wakeOnLAN, .wait,
        ],
        "monitoring": OptionSpecification.watching.map(\.name),
        "API server": [],
        "general": [.data, .sharedData, .config, .json],
    ]

    static func title(of option: OptionName) -> String? {
        all.first { $0.value.contains(option) }?.key
    }
}
