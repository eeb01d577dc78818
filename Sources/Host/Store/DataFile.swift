/// A file or directory that a data directory may hold. Backups and the manual both go by this list,
/// and the labs fail if real use creates a file that it lacks.
public struct DataFile: Sendable {
    /// What a backup does with a file.
    public enum Backup: Sendable {
        case omitted
        /// It is restored for its owner alone, or for every user of the computer.
        case secret, readable
        /// An SQLite database, which is copied while others may be writing to it.
        case database
    }

    /// The path in the data directory. A directory's ends in `/`, and a word in capitals varies.
    public let name: String
    /// A description for users, in Markdown.
    public let contents: String
    public let backup: Backup

    private init(_ name: String, _ contents: String, _ backup: Backup = .omitted) {
        (self.name, self.contents, self.backup) = (name, contents, backup)
    }

    public static let sections: KeyValuePairs<String, [DataFile]> = [
        "Identity": identity, "Membership": membership, "Models and prompts": models,
        "The running node": node, "The API server": server,
        "A fleet's administration": administration, "Curated swarms": curation,
    ]

    public static var all: [DataFile] { sections.flatMap(\.value) }

    private static let identity: [DataFile] = [
        .init("key", "The node's secret keys, made at its first start", .secret),
        .init("key.pub", "Its ID and public keys", .readable),
        .init("key-origin", "Lets the node notice that its directory or its disk is a copy"),
        .init("revoked-key", "The keys that the node had before it was revoked"),
        .init("sequence", "How far its signed sequence numbers had got, and when", .secret),
        .init("prompters/", "A key for each `--as NAME`"),
    ]

    private static let membership: [DataFile] = [
        .init("joined", "The invite code with which the node joined its fleet or swarm", .secret),
        .init("swarm", "The name of the installed services' swarm, for users' commands", .readable),
        .init("member", "The secret with which users' commands connect to their fleet", .readable),
        .init("certificate", "The node's renewed fleet certificate", .readable),
        .init("members-KEY", "A home fleet's list of computers and codes", .secret),
        .init("revoked", "The fleet's list of revoked members", .readable),
        .init("revoked-earlier", "Earlier lists, which stay in force", .readable),
        .init("policy", "The fleet's policy", .readable),
        .init("policy-earlier", "Earlier policies with payment terms that it lacks", .readable),
        .init("spare-NAME", "A second copy of a file that decides who may use the computer"),
        .init("circle", "The secret that your own nodes share outside a fleet", .readable),
        .init("invited", "A mark that you have invited someone, so prompts may use the mesh"),
        .init("open", "A mark that an upgrade has left the services open to anyone"),
        .init("replaced-TIME/", "The files that `bored fleet restore` has replaced"),
    ]

    private static let models: [DataFile] = [
        .init("models/", "The model store. After `bored model move`, a link to it"),
        .init("downloads/", "Unfinished downloads"),
        .init("hub.lock", "Locked while a model from Hugging Face is being changed"),
        .init("shared-models", "The models that your computers have asked for, pinned or unpinned"),
        .init("inventories", "Your other computers' models, and deletions that await them"),
        .init("kv-cache/", "The encrypted KV caches of long prompts"),
        .init("backlogs", "The encrypted requests of batches that the node has yet to answer"),
        .init("cache-key", "The secret that encrypts your KV caches on all computers"),
        .init("cache-keep", "The node's `--keep`, which the server and commands obey too"),
        .init("chat-history", "The messages that the arrow keys recall in a chat"),
        .init("chats/", "The chats that you have had in a terminal"),
        .init("jobs/", "The progress of running and detached jobs"),
        .init("rankings/", "Interrupted runs of `bored rerank`"),
        .init("known-nodes", "The nodes that you have been told can read your prompts"),
        .init("reputation", "Which nodes have returned wrong results"),
        .init("acquittals", "The bans that `bored audit` has lifted"),
        .init("convictions", "The nodes that are convicted or accused, and when", .secret),
        .init("evidence/", "Signed wrong results, for `bored audit`"),
    ]

    private static let node: [DataFile] = [
        .init("lock", "Locked by the running node"),
        .init("node.json", "How commands reach the running node"),
        .init("presence.sock", "Its control socket"),
        .init("pause", "While it is paused, `until resumed` or `until SECONDS` in Unix time"),
        .init("speed", "Its measured speed. Delete it and restart the node to measure again"),
        .init("traffic", "The day since 1970 and its traffic in bytes, for `--daily-data`"),
        .init("peers", "The peers through which it rejoins the mesh"),
        .init("dht-nodes", "The nodes through which it rejoins BitTorrent's DHT"),
        .init("ledger.db", "The work that it has done and the vouchers for it", .database),
    ]

    private static let server: [DataFile] = [
        .init("server.json", "Where the server listens, if it is installed or serves the network"),
        .init("api-keys.db", "Customers' keys, limits and usage", .database),
        .init("api-keys.seal", "Checksums that reveal a lost, damaged or outdated `api-keys.db`"),
        .init("api-keys.journal/", "Recent usage. A backup first moves it into `api-keys.db`"),
        .init("batches/", "The Batch API's uploaded files, batches and results"),
        .init("phone-key", "The API key of `bored page --share`"),
        .init("phone-key.seal", "A checksum of that key"),
        .init("owner-token-ADDRESS", "The secret with which the web UI manages this computer"),
        .init("fleet-nodes", "The addresses at which the server has reached its fleet"),
    ]

    private static let administration: [DataFile] = [
        .init("fleet/roster", "The fleet key or an administrator's, and the members", .secret),
        .init("fleet/delegations", "The administrators that this key has appointed", .secret),
        .init("fleet/owners", "Who owns which member, and since when", .secret),
        .init("fleet/seen", "When `bored fleet status` last saw each node", .secret),
        .init("fleet/books.db", "The collected vouchers and the closed months", .database),
        .init("fleet/.NAME", "A mark that the books or the owners have existed"),
        .init("fleet/lock", "Locked while a command changes the fleet"),
        .init("fleet-ID/", "The key of a home fleet that this computer has left"),
    ]

    private static let curation: [DataFile] = [
        .init("curated", "The invite code of the curated swarm that this computer volunteers in"),
        .init("curated-node/", "The data directory of the second node, which serves that swarm"),
        .init("curated-ledger/", "That node's ledger and usage, which remain after leaving"),
        .init("curated-clients/", "A data directory for each curated swarm that you have prompted"),
        .init(
            "substitutes", "Nodes that commands contact when the second node has no traffic left"),
        .init("curator/", "The keys and catalog of `bored curate`"),
    ]
}
