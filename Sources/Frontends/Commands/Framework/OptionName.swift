/// The name of every command-line option, without its dashes. Options are declared and read by
/// these, so a misspelled one does not compile.
public enum OptionName: String, Sendable, Comparable, CustomStringConvertible {
    case activations
    case adapter
    case address
    case advertise
    case all
    case allowDeniedMemory = "allow-denied-memory"
    case alone
    case alpha
    case apiCache = "api-cache"
    case apiListen = "api-listen"
    case apiModel = "api-model"
    case `as`
    case atOnce = "at-once"
    case batchSize = "batch-size"
    case battery
    case batteryCelsius = "battery-celsius"
    case begin
    case cache
    case calm
    case cars
    case charge
    case chain
    case chatTemplate = "chat-template"
    case check
    case close
    case coarse
    case column
    case commute
    case compatible
    case completions
    case concurrent
    case config
    case `continue`
    case credit
    case csv
    case curatedDisk = "curated-disk"
    case curatedMemory = "curated-memory"
    case curatedTraffic = "curated-traffic"
    case curves
    case dailyData = "daily-data"
    case data
    case decimalComma = "decimal-comma"
    case depth
    case detach
    case device
    case deviceMemory = "device-memory"
    case dhtRouter = "dht-router"
    case disk
    case draft
    case draftLimit = "draft-limit"
    case dryRun = "dry-run"
    case each
    case env
    case epochs
    case everywhere
    case examples
    case expertMemory = "expert-memory"
    case explain
    case file
    case fleet
    case firstDay = "first-day"
    case follow
    case `for`
    case force
    case foreignLoad = "foreign-load"
    case forfeit
    case format
    case frequencyPenalty = "frequency-penalty"
    case group
    case guest
    case heldOut = "held-out"
    case here
    case host
    case hours
    case html
    case idColumn = "id-column"
    case idealLinks = "ideal-links"
    case ignoreEnd = "ignore-end"
    case image
    case imageTokens = "image-tokens"
    case input
    case instruction
    case internet
    case jobs
    case join
    case json
    case keep
    case kernel
    case key
    case keyFile = "key-file"
    case kvCache = "kv-cache"
    case layers
    case learningRate = "learning-rate"
    case liars
    case lies
    case like
    case line
    case lines
    case list
    case listen
    case literal
    case load
    case localSteps = "local-steps"
    case logitBias = "logit-bias"
    case logprobs
    case lose
    case loss
    case manual
    case manuals
    case maxFuel = "max-fuel"
    case maxLength = "max-length"
    case maxMemory = "max-memory"
    case maxOutput = "max-output"
    case maxTokens = "max-tokens"
    case memory
    case messages
    case metered
    case metrics
    case minP = "min-p"
    case minVersion = "min-version"
    case minutes
    case mmproj
    case model
    case modelNames = "model-names"
    case month
    case name
    case noBrowser = "no-browser"
    case noGenerationPrompt = "no-generation-prompt"
    case noHistory = "no-history"
    case noKey = "no-key"
    case noLocalDiscovery = "no-local-discovery"
    case noPin = "no-pin"
    case noPortMapping = "no-port-mapping"
    case noRelay = "no-relay"
    case wakeOnLAN = "wake-on-lan"
    case noSharedModels = "no-shared-models"
    case nodes
    case onBattery = "on-battery"
    case onMetered = "on-metered"
    case origin
    case outage
    case output
    case owner
    case pace
    case patient
    case peer
    case peersOnly = "peers-only"
    case per
    case prefix
    case presencePenalty = "presence-penalty"
    case price
    case `private`
    case privateLayers = "private-layers"
    case progress
    case provisional
    case `public`
    case query
    case rank
    case rate
    case raw
    case reason
    case record
    case region
    case release
    case repetitionPenalty = "repetition-penalty"
    case replace
    case replaceKey = "replace-key"
    case requests
    case rest
    case run
    case rush
    case sample
    case seed
    case seeds
    case serve
    case service
    case shape
    case share
    case sharedData = "shared-data"
    case short
    case signals
    case since
    case skipBadLines = "skip-bad-lines"
    case special
    case spread
    case stats
    case steps
    case stop
    case swarm
    case swarmWide = "swarm-wide"
    case system
    case targets
    case tasks
    case temperature
    case tensorParallel = "tensor-parallel"
    case text
    case textOnly = "text-only"
    case texts
    case threads
    case tokens
    case top
    case topK = "top-k"
    case topP = "top-p"
    case trust
    case twice
    case unshare
    case until
    case userIdle = "user-idle"
    case validation
    case verbose
    case view
    case wait
    case watch
    case watts
    case whileMoving = "while-moving"
    case window
    case within
    case yes
    case zoneCelsius = "zone-celsius"

    public var description: String { rawValue }

    public static func < (one: Self, other: Self) -> Bool { one.rawValue < other.rawValue }
}
