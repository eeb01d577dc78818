// swift-tools-version: 6.3
import PackageDescription

let package = Package(
    name: "Hello",
    dependencies: [.package(name: "BoredMesh", path: "../..")],
    targets: [
        .executableTarget(
            name: "hello",
            dependencies: [
                .product(name: "BoredInference", package: "BoredMesh"),
                .product(name: "BoredClient", package: "BoredMesh"),
            ], path: "Sources")
    ]
)
