// swift-tools-version: 6.3
import PackageDescription

/// Settings of every Swift target. A file sees only the modules that it imports, and every warning
/// is an error.
let settings: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
    .enableUpcomingFeature("InferIsolatedConformances"),
    .enableUpcomingFeature("ImmutableWeakCaptures"),
    .strictMemorySafety(),
    .treatAllWarnings(as: .error),
]

/// Turns the optimizer off, which takes four fifths of a module's build time.
let unoptimized: [SwiftSetting] = [
    .unsafeFlags(["-Onone", "-no-emit-module-separately-wmo"], .when(configuration: .release))
]

/// The modules that only parse options, word messages or wait for I/O. They must contain no loop
/// over a file's bytes, a vector or a vocabulary.
let unoptimizedModules: Set = [
    "Commands", "Downloads", "FleetAdministration", "Membership", "ModelManagement",
]

/// A Swift module in Sources. `path` is its group and its name: "Protocols/Gossip".
func module(_ path: String, _ imports: [Target.Dependency] = []) -> Target {
    let name = String(path.split(separator: "/")[1])
    return .target(
        name: name, dependencies: imports, path: "Sources/" + path,
        swiftSettings: settings + (unoptimizedModules.contains(name) ? unoptimized : []))
}

/// An executable in Sources/Programs.
func program(_ name: String, _ imports: [Target.Dependency], linking: [LinkerSetting] = [])
    -> Target
{
    .executableTarget(
        name: name, dependencies: imports, path: "Sources/Programs/" + name,
        swiftSettings: settings, linkerSettings: linking)
}

/// Our own C code, in Sources/C.
func cModule(
    _ name: String, _ imports: [Target.Dependency] = [], settings: [CSetting] = [],
    links: [String] = []
) -> Target {
    .target(
        name: name, dependencies: imports, path: "Sources/C/" + name, cSettings: settings,
        linkerSettings: links.map { .linkedLibrary($0) })
}

/// A system library, with its module map in Sources/C. A change to its header rebuilds nothing, so
/// code belongs in a `cModule`.
func library(_ name: String, package: String? = nil, debian: String) -> Target {
    .systemLibrary(
        name: name, path: "Sources/C/" + name, pkgConfig: package, providers: [.apt([debian])])
}

/// Code that several test targets share. No product includes it.
func support(_ name: String, _ imports: [Target.Dependency]) -> Target {
    .target(name: name, dependencies: imports, path: "Tests/" + name, swiftSettings: settings)
}

/// The modules whose tests have hot loops of their own. Optimizing the other tests takes more time
/// than it saves.
let optimizedTests: Set = [
    "Sessions", "Kademlia", "Gossip", "Placement", "Pipelines", "Tensors",
    "Checkpoints", "Tokenizers", "Grammars", "Transformers", "Engine", "Groups",
]

/// The module whose tests make links into the program `bored-tests`, or "all". SwiftPM's own test
/// program always contains every module, and indexes them all to look for XCTest cases.
let testSelection = Context.environment["BORED_TESTS"]

/// The tests of one module.
func tests(_ name: String, _ imports: [Target.Dependency]) -> Target {
    let target: Target =
        testSelection == nil
        ? .testTarget(name: name + "Tests")
        : .target(name: name + "Tests", path: "Tests/\(name)Tests")
    target.dependencies = imports + ["TestFigures"]
    target.swiftSettings = settings + (optimizedTests.contains(name) ? [] : unoptimized)
    return target
}

let commit = Context.environment["BORED_COMMIT"] ?? ""

let package = Package(
    name: "BoredMesh",
    products: [
        .library(name: "BoredInference", targets: ["BoredInference"]),
        .library(name: "BoredClient", targets: ["BoredClient"]),
        .executable(name: "bored", targets: ["bored"]),
        .executable(name: "bored-bench", targets: ["bored-bench"]),
        .executable(name: "bored-tidy", targets: ["bored-tidy"]),
    ],
    targets: [
        // MARK: Base: the types that everything else shares
        module("Base/Primitives"),
        module("Base/Identity", ["Primitives", "CSodium"]),
        module("Base/Wire", ["Primitives", "Identity", "CLZ4"]),
        module("Base/JSON", ["Primitives"]),
        module("Base/Tables", ["Primitives", "JSON"]),
        module("Base/PageLayout", ["Primitives"]),

        // MARK: Protocols: sans-I/O state machines that import only Base
        module("Protocols/Discovery", ["Primitives", "Identity"]),
        module("Protocols/Pairing", ["Primitives", "Identity", "CSodium"]),
        module("Protocols/Rendezvous", ["Primitives", "Identity"]),
        module("Protocols/Sessions", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Reachability", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Kademlia", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Gossip", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Presence", ["Primitives", "Wire"]),
        module("Protocols/Placement", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Pieces", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Pipelines", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Tasks", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Accounting", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Policies", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Trust", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Circle", ["Primitives", "Identity", "Wire"]),
        module("Protocols/Groups", ["Primitives", "Identity", "Wire"]),

        // MARK: Node: the protocols wired together, and the simulator that runs them
        module(
            "Node/MeshNode",
            [
                "Primitives", "Identity", "Wire", "Sessions", "Reachability", "Kademlia", "Gossip",
                "Placement", "Pieces", "Pipelines", "Accounting", "Trust", "Circle", "Policies",
                "Tasks", "Groups", "Rendezvous",
            ]),
        module(
            "Node/Simulation",
            [
                "Primitives", "Identity", "Wire", "Sessions", "Kademlia", "Gossip", "Pipelines",
                "Tasks", "Accounting", "Trust", "MeshNode", "Pieces", "Circle", "Presence",
                "Policies", "Groups",
            ]),

        // MARK: Inference: from model files to tokens, without I/O
        module("Inference/Tensors", ["Primitives", "CKernels"]),
        module("Inference/Checkpoints", ["Primitives", "JSON", "Tensors"]),
        module("Inference/Templates", ["Primitives", "JSON"]),
        module(
            "Inference/Tokenizers",
            ["Primitives", "JSON", "Checkpoints", "Templates", "CPCRE2", "CUTF8Proc"]),
        module("Inference/Grammars", ["Primitives", "JSON"]),
        module("Inference/Images", ["Primitives", "CResample"]),
        module(
            "Inference/Transformers",
            ["Primitives", "Tensors", "Checkpoints", "Tokenizers", "Grammars"]),
        module(
            "Inference/Vision",
            ["Primitives", "JSON", "Tensors", "Checkpoints", "Images", "Transformers"]),
        module(
            "Inference/Adapters",
            [
                "Primitives", "JSON", "Tensors", "Checkpoints", "Tokenizers", "Transformers",
                "Vision",
            ]),
        module(
            "Inference/Training",
            ["Primitives", "Tensors", "Checkpoints", "Transformers", "Adapters"]),
        module(
            "Inference/Datasets",
            ["Primitives", "JSON", "Tables", "Templates", "Tokenizers", "Training"]),
        module(
            "Inference/Chats",
            ["Primitives", "Identity", "Wire", "JSON", "Grammars", "Transformers", "Images"]),

        // MARK: Host: sockets, files, threads and sensors
        module("Host/Mailboxes", ["Primitives", "CLinux"]),
        module("Host/Platform", ["CLinux", "Identity", "Mailboxes", "Primitives"]),
        module(
            "Host/Networking",
            [
                "CLinux", "CMulticast", "CRouter", "Discovery", "Identity", "Mailboxes",
                "Primitives", "Platform", "Pairing",
            ]),
        module(
            "Host/Store",
            [
                "Primitives", "Identity", "Wire", "JSON", "Discovery", "Presence", "Pipelines",
                "Trust", "Circle", "Tensors", "Checkpoints", "Tokenizers", "Transformers",
                "Platform", "Networking", "CModel", "Vision", "Adapters",
            ]),
        module("Host/Database", ["Primitives", "Platform", "CSQLite"]),
        module(
            "Host/Ledger",
            ["Primitives", "Identity", "Wire", "Accounting", "Platform", "Database"]),
        module(
            "Host/Statements",
            [
                "Primitives", "Identity", "Wire", "Trust", "Platform", "Database", "Ledger",
                "Customers",
            ]),
        module("Host/Customers", ["Primitives", "Identity", "Wire", "Platform", "Database"]),
        module("Host/Sensors", ["JSON", "Presence", "Primitives", "Platform"]),
        module(
            "Host/Engine",
            [
                "CLinux", "Identity", "Pipelines", "Primitives", "Tensors", "Transformers", "Wire",
                "Platform", "Store", "Grammars",
            ]),
        module(
            "Host/Exchanges",
            ["Primitives", "Groups", "Tensors", "Mailboxes", "Platform", "Networking"]),
        module("Host/Sandbox", ["Primitives", "Platform"]),
        module(
            "Host/Workloads",
            [
                "Primitives", "Identity", "Wire", "Tasks", "Tensors", "Transformers", "Mailboxes",
                "Platform", "Store", "Sandbox", "Images", "Vision", "Adapters", "Training", "Trust",
            ]),
        module(
            "Host/Runtime",
            [
                "Primitives", "Identity", "Wire", "JSON", "Presence", "Pieces", "Pipelines",
                "Trust", "Circle", "MeshNode", "Tensors", "Transformers", "Mailboxes", "Platform",
                "Networking", "Store", "Sensors", "Engine", "Accounting", "Sessions", "Policies",
                "Tasks", "Workloads", "CLinux", "Groups", "Exchanges", "Placement", "Discovery",
                "Pairing",
            ]),
        module(
            "Host/Devices",
            ["Primitives", "Tensors", "Transformers", "Platform", "Sensors", "CDevice"]),
        module("Host/Downloads", ["Primitives", "JSON", "Checkpoints", "Platform", "CCurl"]),
        module("Host/ImageDecoding", ["Images", "CImage"]),

        // MARK: Client: what a program does on a mesh, whichever frontend asks for it
        module("Client/TextInput", ["Primitives", "JSON", "Tables", "Platform", "CDecompress"]),
        module(
            "Client/MeshSession",
            [
                "Primitives", "Identity", "Wire", "JSON", "Discovery", "Sessions", "Trust",
                "Circle", "Tasks", "MeshNode", "Mailboxes", "Platform", "Networking", "Store",
                "Runtime", "Presence",
            ]),
        module(
            "Client/Membership",
            [
                "Primitives", "Identity", "Discovery", "Sessions", "Circle", "MeshNode",
                "Mailboxes", "Platform", "Networking", "Store", "Runtime", "Wire", "Policies",
                "Pairing",
            ]),
        module(
            "Client/TextGeneration",
            [
                "Grammars", "JSON", "Mailboxes", "MeshNode", "Pipelines", "Primitives", "Templates",
                "Tensors", "Tokenizers", "Transformers", "Wire", "Platform", "Store", "Engine",
                "Chats",
                "Runtime",
            ]),
        module(
            "Client/ResponseRecords",
            [
                "Primitives", "Identity", "Wire", "JSON", "Pipelines", "Tasks", "Tensors",
                "Tokenizers", "Grammars", "Images", "Transformers", "Vision", "Platform", "Store",
                "ImageDecoding", "TextGeneration", "TextInput", "Chats", "Tables",
            ]),
        module(
            "Client/Generating",
            [
                "Primitives", "Identity", "Wire", "JSON", "Presence", "Pieces", "Pipelines",
                "Tasks", "MeshNode", "Tensors", "Templates", "Tokenizers", "Grammars", "Images",
                "Transformers", "Vision", "Chats", "Mailboxes", "Platform", "Store", "Engine",
                "ImageDecoding", "Workloads", "Runtime", "MeshSession", "TextGeneration", "Circle",
                "Policies", "Placement", "ResponseRecords",
            ]),
        module(
            "Client/TaskRunning",
            [
                "Primitives", "Identity", "Wire", "Tasks", "Tensors", "Checkpoints", "Tokenizers",
                "Transformers", "Adapters", "Training", "Datasets", "Chats", "Platform", "Store",
                "Workloads", "Runtime", "MeshSession", "TextGeneration", "JSON", "TextInput",
                "Tables", "Trust",
            ]),
        module(
            "Client/FleetAdministration",
            [
                "Primitives", "Identity", "Wire", "JSON", "Discovery", "Presence", "Accounting",
                "Policies", "MeshNode", "Platform", "Store", "Ledger", "Statements", "Runtime",
                "TextInput", "MeshSession", "Circle", "Database", "Customers", "Trust", "Tensors",
                "Workloads",
            ]),
        module(
            "Client/Diagnosing",
            [
                "Primitives", "Identity", "Wire", "Presence", "Circle", "Tensors", "Platform",
                "Networking", "Store", "Sensors", "Workloads", "Runtime", "MeshSession",
                "Membership",
            ]),
        module(
            "Client/ModelMeasurement",
            ["Primitives", "JSON", "Tensors", "Tokenizers", "Transformers", "Platform", "Store"]),
        module(
            "Client/ModelManagement",
            [
                "Primitives", "Identity", "Wire", "Pieces", "Pipelines", "Circle", "MeshNode",
                "Tensors", "Checkpoints", "Transformers", "Adapters", "Platform", "Store",
                "Runtime", "Downloads", "MeshSession", "ModelMeasurement", "Groups", "Policies",
                "Mailboxes", "Placement",
            ]),

        // MARK: Frontends: the HTTP APIs, the web UI and the CLI
        .target(name: "CPage", path: "Sources/Frontends/WebUI"),
        module(
            "Frontends/Gateway",
            ["Primitives", "Identity", "JSON", "Transformers", "Images", "Chats", "CPage"]),
        module("Frontends/HTTP", ["Primitives", "Mailboxes", "CEvent", "CDecompress"]),
        module(
            "Frontends/APIServer",
            [
                "Primitives", "Identity", "Wire", "JSON", "Policies", "MeshNode", "Tokenizers",
                "Transformers", "Chats", "Mailboxes", "Platform", "Store", "Sensors", "Customers",
                "Workloads", "Runtime", "MeshSession", "TextGeneration", "Generating",
                "TaskRunning", "Gateway", "HTTP", "Tensors", "Ledger", "FleetAdministration",
                "Circle", "Networking", "Placement", "Downloads", "Database", "Tables", "Tasks",
                "ImageDecoding", "Statements", "Trust", "PageLayout",
            ]),
        module(
            "Frontends/Commands",
            [
                "Primitives", "Identity", "Wire", "JSON", "Discovery", "Sessions", "Presence",
                "Pieces", "Pipelines", "Trust", "Circle", "MeshNode", "Simulation", "Tensors",
                "Checkpoints", "Templates", "Tokenizers", "Transformers", "Mailboxes", "Platform",
                "Networking", "Store", "Sensors", "Engine", "Runtime", "Devices", "Downloads",
                "TextGeneration", "Gateway", "HTTP", "APIServer", "Database", "Ledger", "CUTF8Proc",
                "CEdit", "CQRCode", "Statements", "Policies", "Customers", "Tasks", "Workloads",
                "Images", "Adapters", "Training", "Datasets", "Accounting", "Chats", "MeshSession",
                "Generating", "TaskRunning", "TextInput", "FleetAdministration",
                "ModelMeasurement", "ModelManagement", "Groups", "Tables", "Placement",
                "Membership", "Pairing", "Diagnosing", "ResponseRecords",
            ]),

        // MARK: Libraries: the API for other Swift packages
        module(
            "Libraries/BoredInference",
            [
                "Primitives", "Identity", "Wire", "JSON", "Pipelines", "Tensors", "Checkpoints",
                "Tokenizers", "Transformers", "Platform", "Store", "TextGeneration", "Chats",
            ]),
        module(
            "Libraries/BoredClient",
            [
                "Primitives", "Identity", "Discovery", "Trust", "Circle", "Tasks", "MeshNode",
                "Chats", "Platform", "Networking", "Store", "Workloads", "Runtime", "MeshSession",
                "TextGeneration", "Generating", "TaskRunning", "BoredInference", "Membership",
                "Pipelines",
            ]),

        // MARK: Programs
        // A release build contains the Swift runtime, so it can be packaged as it is. SwiftPM's own
        // option for that would compile every module again.
        program(
            "bored", ["Commands", "CCommit"],
            linking: [.unsafeFlags(["-static-stdlib"], .when(configuration: .release))]),
        program(
            "bored-bench",
            [
                "Primitives", "Identity", "Wire", "JSON", "Sessions", "Gossip", "Pieces",
                "Pipelines", "Accounting", "Trust", "MeshNode", "Simulation", "Tensors",
                "Transformers", "Mailboxes", "Platform", "Engine", "Devices", "CAllocations",
                "Store", "Statements", "Tasks", "Workloads", "Sandbox", "Images", "ImageDecoding",
                "Tables", "Pairing",
            ]),
        program("bored-tidy", ["Commands", "Gateway", "Store"]),
        // The example package's program, built here too so that the tests can run it.
        .executableTarget(
            name: "bored-example", dependencies: ["BoredInference", "BoredClient"],
            path: "Examples/Hello/Sources", swiftSettings: []),

        // MARK: C: kernels, shims and system libraries
        // libm supplies fma on CPUs without that instruction. Each SIMD target takes as long to
        // compile as the largest Swift module, so on x86-64 a debug build has no AVX-512.
        cModule(
            "CKernels",
            settings: [.unsafeFlags(["-O1", "-DBORED_NO_AVX512"], .when(configuration: .debug))],
            links: ["m"]),
        cModule("CModel"),
        // Only the executable imports this, so a new commit rebuilds nothing else.
        cModule("CCommit", settings: [.define("BORED_COMMIT", to: "\"\(commit)\"")]),
        cModule("CLinux", settings: [.define("_GNU_SOURCE")]),
        cModule("CMulticast", settings: [.define("_GNU_SOURCE")]),
        // Port mapping with NAT-PMP and UPnP.
        cModule("CRouter", links: ["natpmp", "miniupnpc"]),
        // Loads libcurl on demand: linking it would double the startup time.
        cModule("CCurl"),
        // Loads zlib or libzstd for the first compressed request or file.
        cModule("CDecompress"),
        cModule(
            "CImage", settings: [.unsafeFlags(["-O2"], .when(configuration: .debug))],
            links: ["jpeg", "png16", "z", "webp", "gif"]),
        cModule(
            "CResample", ["CKernels"],
            settings: [.unsafeFlags(["-O2"], .when(configuration: .debug))]),
        // Loads libOpenCL in a child process when a GPU is requested.
        cModule("CDevice", settings: [.define("_GNU_SOURCE")]),
        // These two load their libraries on demand, which saves a millisecond at every start.
        cModule("CEdit", settings: [.define("_GNU_SOURCE")]),
        cModule("CQRCode"),
        // Replaces malloc to count allocations in tests and benchmarks.
        cModule("CAllocations"),
        library("CSodium", package: "libsodium", debian: "libsodium-dev"),
        library("CLZ4", package: "liblz4", debian: "liblz4-dev"),
        library("CPCRE2", package: "libpcre2-8", debian: "libpcre2-dev"),
        library("CEvent", package: "libevent", debian: "libevent-dev"),
        library("CSQLite", package: "sqlite3", debian: "libsqlite3-dev"),
        // Its pkg-config file has a flag that SwiftPM warns about.
        library("CUTF8Proc", debian: "libutf8proc-dev"),

        // MARK: Tests
        support("TestFigures", []),
        support("TestProcesses", ["Primitives", "Platform"]),
        support("TestVectors", ["Primitives"]),
        support("TestNetwork", ["Primitives", "Identity"]),
        support(
            "TestNodes",
            [
                "Primitives", "Identity", "Wire", "Sessions", "Placement", "Pieces", "Pipelines",
                "Tasks", "Circle", "Policies", "MeshNode", "Simulation", "TestNetwork",
            ]),
        .executableTarget(
            name: "bored-trace", dependencies: ["TestNodes"], path: "Tests/TraceProgram",
            swiftSettings: settings),
        support("TestModels", ["JSON", "Checkpoints", "TestFigures"]),
        support("ModelFiles", ["Checkpoints"]),
        tests("JSON", ["Primitives", "JSON"]),
        tests("Primitives", ["Primitives"]),
        tests("Tables", ["Primitives", "JSON", "Tables", "TestVectors"]),
        tests("PageLayout", ["PageLayout"]),
        tests("Identity", ["Primitives", "Identity", "CSodium", "TestVectors"]),
        tests("Wire", ["Primitives", "Identity", "Wire", "TestVectors"]),
        tests("Sessions", ["Primitives", "Identity", "Wire", "Sessions", "TestNetwork"]),
        tests("Reachability", ["Primitives", "Identity", "Wire", "Reachability"]),
        tests(
            "Rendezvous",
            ["Primitives", "Identity", "Discovery", "Policies", "Rendezvous", "TestVectors"]),
        tests("Pairing", ["Primitives", "Identity", "Pairing", "TestVectors"]),
        tests("Discovery", ["Primitives", "Identity", "Discovery", "TestVectors"]),
        tests(
            "Kademlia",
            ["Primitives", "Identity", "Wire", "Kademlia", "TestNetwork", "TestVectors"]),
        tests("Gossip", ["Primitives", "Identity", "Wire", "Gossip", "TestNetwork"]),
        tests("Presence", ["Primitives", "Wire", "Presence"]),
        tests("Placement", ["Primitives", "Identity", "Wire", "Placement", "TestNetwork"]),
        tests(
            "Pieces", ["Primitives", "Identity", "Wire", "Pieces", "TestNetwork", "TestVectors"]),
        tests("Accounting", ["Primitives", "Identity", "Wire", "Accounting", "TestVectors"]),
        tests(
            "Policies",
            [
                "Primitives", "Identity", "Wire", "Discovery", "Policies", "TestNetwork",
                "TestVectors",
            ]),
        tests("Tasks", ["Primitives", "Identity", "Wire", "Tasks", "TestVectors"]),
        tests("Trust", ["Primitives", "Identity", "Wire", "Trust", "TestVectors"]),
        tests("Circle", ["Primitives", "Identity", "Wire", "Circle", "TestVectors"]),
        tests("Groups", ["Primitives", "Identity", "Wire", "Groups", "TestVectors"]),
        tests(
            "Pipelines",
            ["Primitives", "Identity", "Wire", "Pipelines", "TestNetwork", "TestVectors"]),
        tests(
            "MeshNode",
            [
                "Primitives", "Identity", "Wire", "Sessions", "Gossip", "Pieces", "Pipelines",
                "Trust", "Circle", "MeshNode", "Simulation", "TestNetwork", "TestNodes", "Policies",
            ]),
        tests(
            "Simulation",
            ["Primitives", "Identity", "Wire", "Accounting", "Trust", "MeshNode", "Simulation"]),
        tests("Tensors", ["Primitives", "Tensors", "TestModels"]),
        tests("Grammars", ["Primitives", "Identity", "JSON", "Grammars"]),
        tests(
            "Gateway",
            [
                "Primitives", "Identity", "JSON", "Templates", "Tokenizers", "Grammars",
                "Transformers", "Images", "Chats", "Gateway", "TestModels", "TestVectors",
            ]),
        tests("HTTP", ["Primitives", "Mailboxes", "HTTP"]),
        tests(
            "APIServer",
            [
                "Primitives", "Identity", "JSON", "Policies", "MeshNode", "Chats", "Platform",
                "Networking", "Store", "Sensors", "Engine", "Runtime", "MeshSession", "Tasks",
                "Workloads", "TextGeneration", "Generating", "TaskRunning", "Gateway", "APIServer",
                "TestProcesses", "Trust",
            ]),
        tests("ModelManagement", ["ModelMeasurement", "ModelManagement"]),
        tests(
            "MeshSession",
            [
                "Primitives", "Identity", "Wire", "Circle", "Platform", "Networking", "Store",
                "MeshSession",
            ]),
        tests(
            "Generating",
            [
                "Primitives", "Identity", "Wire", "Pieces", "MeshNode", "Tensors", "Tokenizers",
                "Transformers", "Chats", "Platform", "Store", "MeshSession", "TextGeneration",
                "Generating", "TestProcesses", "Circle",
            ]),
        tests(
            "TaskRunning",
            [
                "Primitives", "Wire", "Tasks", "Simulation", "Transformers", "Adapters", "Training",
                "Chats", "Platform", "Store", "Workloads", "MeshSession", "TaskRunning",
                "ModelFiles", "TestHost", "Runtime",
            ]),
        support("TestServer", []),
        tests("Downloads", ["Primitives", "Platform", "Downloads", "TestServer"]),
        tests(
            "ImageDecoding", ["Primitives", "Identity", "Images", "ImageDecoding", "TestVectors"]),
        tests("Checkpoints", ["Primitives", "JSON", "Checkpoints", "ModelFiles", "TestModels"]),
        tests("Templates", ["Primitives", "JSON", "Templates"]),
        tests(
            "Tokenizers",
            [
                "Primitives", "JSON", "Checkpoints", "Templates", "Tokenizers", "ModelFiles",
                "TestModels",
            ]),
        tests(
            "Transformers",
            [
                "Primitives", "Tensors", "JSON", "Checkpoints", "Tokenizers", "Grammars",
                "Transformers", "CModel", "CAllocations", "ModelFiles", "TestModels", "TestVectors",
            ]),
        tests(
            "Vision",
            [
                "Identity", "JSON", "Tensors", "Checkpoints", "Tokenizers", "Images",
                "Transformers", "Vision", "TestModels",
            ]),
        tests(
            "Training",
            [
                "Primitives", "JSON", "Tensors", "Checkpoints", "Transformers", "Adapters",
                "Training", "TestModels", "TestVectors",
            ]),
        tests(
            "Datasets",
            [
                "Primitives", "JSON", "Checkpoints", "Tokenizers", "Training", "Datasets",
                "Chats", "TestVectors", "Tables",
            ]),
        tests(
            "Adapters",
            [
                "JSON", "Tensors", "Checkpoints", "Transformers", "Adapters", "Vision",
                "ModelFiles", "TestModels", "TestVectors",
            ]),
        support("TestHost", ["Primitives", "Presence", "Platform", "Sensors"]),
        tests("Platform", ["Primitives", "Platform", "TestHost"]),
        tests("Mailboxes", ["Primitives", "Mailboxes", "Platform", "Networking"]),
        tests("Networking", ["Primitives", "Mailboxes", "Platform", "Networking"]),
        tests(
            "Store",
            [
                "Primitives", "Identity", "Wire", "JSON", "Tensors", "Checkpoints", "Transformers",
                "Platform", "Store", "TextGeneration", "TestModels", "TestHost", "TestProcesses",
            ]),
        tests("Database", ["Primitives", "Platform", "Database"]),
        tests(
            "Ledger",
            ["Primitives", "Identity", "Wire", "Accounting", "Platform", "Database", "Ledger"]),
        tests(
            "Statements",
            [
                "Primitives", "Identity", "Wire", "Sessions", "MeshNode", "Platform", "Ledger",
                "Statements", "TestVectors", "Customers", "Policies", "Store", "Runtime",
                "FleetAdministration", "Trust",
            ]),
        support("TestGuests", ["Platform", "TestProcesses"]),
        tests(
            "Sandbox",
            [
                "Primitives", "Tasks", "Platform", "Sandbox", "Workloads", "TestGuests",
                "TestProcesses",
            ]),
        tests(
            "Sensors",
            ["Primitives", "Presence", "Platform", "Sensors", "TestHost", "TestProcesses"]),
        tests(
            "Engine",
            [
                "Primitives", "Identity", "Wire", "Pipelines", "MeshNode", "Tensors",
                "Transformers", "Platform", "Engine", "TestModels", "Checkpoints", "TestVectors",
                "Groups", "Exchanges", "Networking", "CAllocations", "Store", "TestHost",
                "Grammars", "JSON",
            ]),
        tests(
            "Runtime",
            [
                "Primitives", "Wire", "Presence", "Pipelines", "Platform", "Store", "Sensors",
                "Runtime", "TestHost", "TestProcesses", "Identity", "Circle", "MeshNode",
                "Checkpoints", "Pieces", "Sessions",
                "ModelFiles", "Simulation", "TestNetwork", "TestNodes",
            ]),
        tests(
            "Membership",
            [
                "Primitives", "Identity", "Discovery", "Wire", "Circle", "Policies", "Platform",
                "Store", "Runtime", "Membership",
            ]),
        tests(
            "Commands",
            ["Primitives", "Wire", "Platform", "MeshSession", "TaskRunning", "Commands"]),
        // These run the built programs as real processes.
        tests(
            "EndToEnd",
            [
                "Primitives", "Identity", "Wire", "JSON", "Discovery", "Sessions", "Pipelines",
                "MeshNode", "Tensors", "Checkpoints", "Tokenizers", "Transformers", "Platform",
                "Networking", "Store", "Sensors", "Engine", "Runtime", "Devices", "Commands",
                "BoredInference", "BoredClient", "TestServer", "TestModels", "Trust", "Database",
                "Ledger", "Tasks", "Workloads", "Generating", "TestGuests", "Images", "Vision",
                "Adapters", "Training", "Chats", "MeshSession", "TaskRunning", "TestProcesses",
                "Membership", "ImageDecoding",
            ]),
    ]
)

extension Package {
    /// The names of some targets and of all that they depend on, directly or not.
    func closure(of names: [String]) -> Set<String> {
        var (found, pending) = (Set<String>(), names)
        while let name = pending.popLast() {
            guard found.insert(name).inserted else { continue }
            let target = targets.first { $0.name == name }
            for case .byNameItem(let dependency, _) in target?.dependencies ?? [] {
                pending.append(dependency)
            }
        }
        return found
    }
}

// A program that uses the client needs no HTTP server, no SQLite and no frontend. Only fleet
// administration may use SQLite, for the ledger and the books.
let frontends = package.targets.filter { $0.path?.hasPrefix("Sources/Frontends/") == true }
for target in package.targets
where ["Sources/Client/", "Sources/Libraries/"].contains(where: (target.path ?? "").hasPrefix) {
    let libraries = target.name == "FleetAdministration" ? ["CEvent"] : ["CEvent", "CSQLite"]
    let banned = package.closure(of: [target.name]).intersection(frontends.map(\.name) + libraries)
    precondition(banned.isEmpty, "\(target.name) must not depend on \(banned.sorted())")
}

// SwiftPM rebuilds a module only when a direct dependency has changed, although its code also
// depends on the layout of the types that those store. So every dependency becomes a direct one.
let indirect = package.targets.map { package.closure(of: [$0.name]).subtracting([$0.name]) }
for (target, names) in zip(package.targets, indirect) {
    target.dependencies = names.sorted().map { .byName(name: $0) }
}

/// How a debug build compiles a module. docs/internals/building.md has the reasons.
func debugFlags(of name: String) -> [String] {
    let whole = ["-whole-module-optimization", "-disable-batch-mode", "-num-threads", "2"]
    // Everything else spends its time in these.
    if ["Primitives", "Tensors"].contains(name) { return whole + ["-O"] }
    // Compiling file by file leaves stale code, unless make's stand-in for the compiler runs.
    let compiler = Context.environment["SWIFT_EXEC"] ?? ""
    guard compiler.hasSuffix("/incremental-swiftc.sh") else { return whole }
    return switch name {
    // The build waits for these, so they get a batch of files for each core.
    case "MeshNode", "Transformers", "Commands", "EndToEndTests":
        ["-driver-batch-size-limit", "1000"]
    // Each batch checks the module's declarations again.
    case _ where !name.hasSuffix("Tests"), "MeshNodeTests", "TransformersTests", "GatewayTests":
        ["-driver-batch-count", "1"]
    // A small module of tests takes a third less time as a whole.
    default: whole + ["-no-emit-module-separately-wmo"]
    }
}

for target in package.targets {
    let flags = debugFlags(of: target.name)
    target.swiftSettings?.append(.unsafeFlags(flags, .when(configuration: .debug)))
}

if let module = testSelection {
    var tests = package.targets.map(\.name).filter { $0.hasSuffix("Tests") }
    if module != "all" {
        tests = [module + "Tests"]
        // The end-to-end tests run the programs.
        let programs = module == "EndToEnd" ? ["bored", "bored-bench", "bored-example"] : []
        let kept = package.closure(of: tests + programs)
        package.targets.removeAll { !kept.contains($0.name) }
        package.products.removeAll { !kept.contains($0.name) }
    }
    package.targets.append(
        .executableTarget(
            name: "bored-tests", dependencies: tests.map { .byName(name: $0) }, path: "Tests/Runner"
        ))
}
