import Platform
import Primitives

/// Derives the command line and environment of a `CuratedNode` from the options of `bored node`.
/// It inherits only what is listed here.
enum CuratedNodeOptions {
    static let limits: [OptionSpecification] = [
        .init(
            .curatedMemory, .value("SIZE"),
            "further memory for a curated swarm's weights (default: half of --memory, or else "
                + "what is left, up to a quarter of RAM)"),
        .init(
            .curatedDisk, .value("SIZE"),
            "further disk space for it (default: 20G, or --disk if that is less)"),
        .init(
            .curatedTraffic, .value("SIZE"),
            "further traffic per day for it (default: 10G, or --daily-data if that is less)"),
    ]

    private static let inherited =
        OptionSpecification.policy.map(\.name).filter { ![.run, .dailyData].contains($0) } + [
            .noPortMapping, .noRelay, .dhtRouter, .layers, .cache, .threads, .kernel,
            .watts, .price, .group, .json,
        ]

    /// A curator must not get to use the owner's Hugging Face token or cache.
    static var environment: [String: String] {
        let proxies = ["https_proxy", "http_proxy", "all_proxy", "no_proxy"]
        let others = [
            "HF_ENDPOINT", "HF_HUB_OFFLINE", "SSL_CERT_FILE", "SSL_CERT_DIR", "CURL_CA_BUNDLE",
            "REQUESTS_CA_BUNDLE", "LD_LIBRARY_PATH", "TZ", "JOURNAL_STREAM",
        ]
        var values = ["HF_HUB_DISABLE_IMPLICIT_TOKEN": "1"]
        for name in proxies + proxies.map({ $0.uppercased() }) + others {
            values[name] = environmentValue(name)
        }
        return values
    }

    static func arguments(_ settings: Settings) throws -> [String] {
        func size(_ name: OptionName, otherwise standard: Int) throws -> Int {
            try settings.byteCount(name) ?? standard
        }
        let memory =
            try settings.byteCount(.curatedMemory) ?? settings.byteCount(.memory).map { $0 / 2 }
        let disk = min(20 << 30, try size(.disk, otherwise: .max))
        let traffic = min(10 << 30, try size(.dailyData, otherwise: .max))
        let mode = settings.string(.run) == "always" ? "always" : "auto"
        var words = [
            "--run=\(mode)", "--tensor-parallel=off",
            "--disk=\(try size(.curatedDisk, otherwise: disk))",
            "--daily-data=\(try size(.curatedTraffic, otherwise: traffic))",
        ]
        if let memory { words.append("--memory=\(memory)") }
        if let listen = try settings.address(.listen) {
            words.append("--listen=\(next(to: listen))")
        }
        words += try settings.advertisedAddresses().map { "--advertise=\(next(to: $0))" }
        for name in inherited where settings.isSet(name) {
            if settings.command.option(name)?.kind != .flag {
                words += settings.list(name).map { "--\(name)=\($0)" }
            } else if settings.flag(name) {
                words.append("--\(name)")
            }
        }
        return words
    }

    /// The same address with the next port.
    private static func next(to address: PeerAddress) -> PeerAddress {
        PeerAddress(
            high: address.high, low: address.low, port: address.port == 0 ? 0 : address.port &+ 1)
    }
}
