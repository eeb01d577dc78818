// swift-tools-version: 6.3
import PackageDescription

/// The same for every Swift module. Imports are checked one by one, so that a module gets at
/// nothing that its target does not name, and every warning is an error.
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

/// A Swift module: a folder in Sources.
func module(_ name: String, _ imports: [Target.Dependency] = []) -> Target {
    .target(name: name, dependencies: imports, swiftSettings: settings)
}

/// An executable with nothing in it but `main`.
func program(_ name: String, _ imports: [Target.Dependency]) -> Target {
    .executableTarget(name: name, dependencies: imports, swiftSettings: settings)
}

/// What tests of several modules share; no product has it.
func support(_ name: String, _ imports: [Target.Dependency]) -> Target {
    .target(name: name, dependencies: imports, path: "Tests/" + name, swiftSettings: settings)
}

/// The tests of one module.
func tests(_ name: String, _ imports: [Target.Dependency]) -> Target {
    .testTarget(
        name: name + "Tests", dependencies: imports + ["TestFigures"], swiftSettings: settings)
}

/// A C library of the system, wrapped for one module.
func library(_ name: String, package: String, debian: String) -> Target {
    .systemLibrary(name: name, pkgConfig: package, providers: [.apt([debian])])
}

let package = Package(
    name: "BoredMesh",
    products: [
        .executable(name: "bored", targets: ["bored"]),
        .executable(name: "bored-bench", targets: ["bored-bench"]),
        .executable(name: "bored-tidy", targets: ["bored-tidy"]),
    ],
    targets: [
        // MARK: base
        library("CSodium", package: "libsodium", debian: "libsodium-dev"),
        library("CLZ4", package: "liblz4", debian: "liblz4-dev"),
        library("CPCRE2", package: "libpcre2-8", debian: "libpcre2-dev"),
        // Without its pkg-config file, which has a flag that the package manager warns of.
        .systemLibrary(name: "CUTF8Proc", providers: [.apt(["libutf8proc-dev"])]),
        library("CEvent", package: "libevent", debian: "libevent-dev"),
        // Loaded when it is needed: linked in, it would make every start a millisecond slower.
        .systemLibrary(name: "CEdit", providers: [.apt(["libedit-dev"])]),
        // Loaded when it is needed, too.
        .systemLibrary(name: "CQRCode", providers: [.apt(["libqrencode-dev"])]),
        module("Primitives"),

        // MARK: vocabulary
        module("Identity", ["Primitives", "CSodium"]),
        module("Wire", ["Primitives", "Identity", "CLZ4"]),

        // MARK: protocols (each imports only the vocabulary)
        module("Discovery", ["Primitives", "Identity"]),
        module("Sessions", ["Primitives", "Identity", "Wire"]),
        module("Reachability", ["Primitives", "Identity", "Wire"]),
        module("Kademlia", ["Primitives", "Identity", "Wire"]),
        module("Gossip", ["Primitives", "Identity", "Wire"]),
        module("Presence", ["Primitives", "Wire"]),
        module("Placement", ["Primitives", "Identity", "Wire"]),
        module("Pieces", ["Primitives", "Identity", "Wire"]),
        module("Pipelines", ["Primitives", "Identity", "Wire"]),
        module("Trust", ["Primitives", "Wire"]),

        // MARK: composite
        module(
            "MeshNode",
            [
                "Primitives", "Identity", "Wire", "Sessions", "Reachability", "Kademlia", "Gossip",
                "Placement", "Pieces", "Pipelines", "Trust",
            ]),
        module(
            "Simulation",
            [
                "Primitives", "Identity", "Wire", "Sessions", "Kademlia", "Gossip", "Pipelines",
                "Trust", "MeshNode",
            ]),

        // MARK: maths
        .target(
            name: "CKernels",
            cSettings: [.unsafeFlags(["-O3"], .when(configuration: .debug))],
            // fma, where a CPU's own instruction is not sure to be there.
            linkerSettings: [.linkedLibrary("m")]),
        .target(name: "CModel"),
        module("Tensors", ["Primitives", "CKernels"]),
        module("JSON", ["Primitives"]),
        module("Checkpoints", ["Primitives", "JSON"]),
        module("Templates", ["Primitives", "JSON"]),
        module(
            "Tokenizers",
            ["Primitives", "JSON", "Checkpoints", "Templates", "CSodium", "CPCRE2", "CUTF8Proc"]),
        module("Grammars", ["Primitives", "JSON"]),
        module("Transformers", ["Primitives", "Tensors", "Checkpoints", "Tokenizers", "Grammars"]),
        .target(name: "CPage"),
        module("Gateway", ["Primitives", "JSON", "Grammars", "Transformers", "CPage"]),

        // MARK: shells
        .target(name: "CLinux", cSettings: [.define("_GNU_SOURCE")]),
        .target(
            name: "CMulticast", dependencies: ["CLinux"], cSettings: [.define("_GNU_SOURCE")]),
        // How threads tell each other something.
        module("Mailboxes", ["Primitives", "CLinux"]),
        // libcurl, loaded when it is needed: linked in, it would double the time of every start.
        .target(name: "CCurl"),
        // What a home's router offers, by libnatpmp and libminiupnpc.
        .target(
            name: "CRouter",
            linkerSettings: [.linkedLibrary("natpmp"), .linkedLibrary("miniupnpc")]),
        module("Downloads", ["Primitives", "JSON", "Checkpoints", "CCurl"]),
        module(
            "Runtime",
            [
                "Primitives", "Identity", "Wire", "Presence", "Pieces", "Pipelines", "MeshNode",
                "Transformers", "Tensors", "JSON", "Checkpoints", "Templates", "Tokenizers",
                "Grammars", "Trust", "Mailboxes", "Discovery", "CLinux", "CMulticast", "CModel",
                "CRouter",
            ]),
        // libOpenCL, loaded by a process of its own where somebody wants a graphics card.
        .target(name: "CDevice", cSettings: [.define("_GNU_SOURCE")]),
        module("Devices", ["Primitives", "Tensors", "Transformers", "Runtime", "CDevice"]),
        module("HTTP", ["Primitives", "Mailboxes", "CEvent"]),
        module(
            "Service",
            [
                "Primitives", "Identity", "Wire", "Pieces", "Pipelines", "MeshNode", "JSON",
                "Tensors", "Templates", "Tokenizers", "Grammars", "Transformers", "Gateway",
                "Mailboxes", "HTTP", "Runtime",
            ]),
        module(
            "Commands",
            [
                "Primitives", "Identity", "Wire", "Sessions", "Presence", "Pieces", "Pipelines",
                "MeshNode", "Simulation", "Mailboxes", "Runtime", "Transformers", "Tensors",
                "Templates", "Tokenizers", "JSON", "Checkpoints", "Downloads", "Grammars",
                "Gateway", "HTTP", "Discovery", "Trust",
                "Service", "Devices", "CEdit", "CQRCode", "CUTF8Proc",
            ]),

        // MARK: executables
        // Counts what is allocated: its malloc takes the place of the C library's.
        .target(name: "CAllocations"),
        program("bored", ["Commands"]),
        program(
            "bored-bench",
            [
                "Primitives", "Identity", "Wire", "Sessions", "Gossip", "Pieces", "Pipelines",
                "MeshNode", "Simulation", "Tensors", "JSON", "Checkpoints", "Transformers",
                "Mailboxes", "Runtime", "Trust", "Devices", "CAllocations",
            ]),
        program("bored-tidy", []),

        // MARK: tests
        support("TestFigures", []),
        support("TestNetwork", ["Primitives", "Identity"]),
        support("ModelFiles", ["Checkpoints"]),
        tests("JSON", ["Primitives", "JSON"]),
        tests("Primitives", ["Primitives"]),
        tests("Identity", ["Primitives", "Identity", "CSodium"]),
        tests("Wire", ["Primitives", "Identity", "Wire"]),
        tests("Sessions", ["Primitives", "Identity", "Wire", "Sessions", "TestNetwork"]),
        tests("Reachability", ["Primitives", "Identity", "Wire", "Reachability"]),
        tests("Discovery", ["Primitives", "Identity", "Discovery", "JSON"]),
        tests("Kademlia", ["Primitives", "Identity", "Wire", "Kademlia", "TestNetwork"]),
        tests("Gossip", ["Primitives", "Identity", "Wire", "Gossip", "TestNetwork"]),
        tests("Presence", ["Primitives", "Wire", "Presence"]),
        tests("Placement", ["Primitives", "Identity", "Wire", "Placement", "TestNetwork"]),
        tests("Pieces", ["Primitives", "Identity", "Wire", "Pieces", "TestNetwork"]),
        tests("Pipelines", ["Primitives", "Identity", "Wire", "Pipelines", "TestNetwork"]),
        tests(
            "MeshNode",
            [
                "Primitives", "Identity", "Wire", "Sessions", "Gossip", "Pieces", "Pipelines",
                "Trust", "MeshNode", "Simulation", "TestNetwork",
            ]),
        tests("Simulation", ["Primitives", "Identity", "Wire", "Trust", "MeshNode", "Simulation"]),
        tests("Tensors", ["Primitives", "Tensors"]),
        tests("Grammars", ["Primitives", "JSON", "Grammars"]),
        tests("Gateway", ["Primitives", "JSON", "Grammars", "Transformers", "Gateway"]),
        tests("HTTP", ["Primitives", "Mailboxes", "HTTP"]),
        tests(
            "Service",
            [
                "Primitives", "Identity", "Wire", "MeshNode", "JSON", "Tensors", "Tokenizers",
                "Transformers", "Gateway", "Runtime", "Service",
            ]),
        support("TestServer", []),
        tests("Downloads", ["Primitives", "Downloads", "TestServer"]),
        tests("Checkpoints", ["Primitives", "JSON", "Checkpoints", "ModelFiles"]),
        tests("Templates", ["Primitives", "JSON", "Templates"]),
        tests("Tokenizers", ["Primitives", "JSON", "Checkpoints", "Templates", "Tokenizers"]),
        tests(
            "Transformers",
            [
                "Primitives", "Tensors", "JSON", "Checkpoints", "Tokenizers", "Grammars",
                "Transformers", "CModel", "CAllocations", "ModelFiles",
            ]),
        tests(
            "Runtime",
            [
                "Primitives", "Identity", "Wire", "Presence", "Pipelines", "MeshNode", "Tensors",
                "JSON", "Checkpoints", "Transformers", "Mailboxes", "Runtime", "CModel",
            ]),
        tests(
            "Commands",
            [
                "Primitives", "Identity", "Wire", "JSON", "Checkpoints", "Tensors", "Tokenizers",
                "Runtime", "Commands", "Gateway", "Discovery", "Sessions", "Pipelines", "Devices",
                "Transformers", "TestServer",
            ]),
    ]
)
