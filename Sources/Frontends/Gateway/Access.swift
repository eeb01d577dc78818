/// Who may ask. Programs on this machine may, also those made of web pages, and the page that this
/// server gave. Pages from elsewhere may not, even where their name has come to lead here: a
/// browser still says by which name it came.
public struct AccessRules: Hashable, Sendable {
    /// Names that lead here, through a proxy for instance; `*` is any. Addresses need none.
    public var hosts: [String]
    /// Pages from elsewhere that may ask, such as `https://chat.example`; `*` is any.
    public var origins: [String]
    /// Everybody who gets here may ask where there is none.
    public var key: String?

    public init(hosts: [String] = [], origins: [String] = [], key: String? = nil) {
        self.hosts = hosts
        self.origins = origins
        self.key = key
    }

    public enum Verdict: Hashable, Sendable {
        /// The answer gets these headers besides its own.
        case allowed(headers: [String: String])
        /// The whole answer, with status 204: a browser asks before it sends a page's request.
        case preflight(headers: [String: String])
        /// The error gets these headers besides its own.
        case refused(GatewayError, headers: [String: String])
    }

    /// `header` finds a header's value by a name of any case. `isLoopback` says whether the
    /// request came from this machine.
    public func verdict(
        method: String, path: String, isLoopback: Bool, header: (String) -> String?
    ) -> Verdict {
        let host = header("Host")
        // Whoever comes from another machine has to have the key, which no strange page knows.
        if isLoopback || key == nil, let host, !knows(host) {
            return .refused(unknown(host), headers: [:])
        }
        var headers: [String: String] = [:]
        if let origin = header("Origin"), !isOwn(origin, at: host) {
            // A program made of web pages may ask as any other program of its machine does.
            guard allows(origin) || !isOfBrowser(origin) else {
                return .refused(foreign(origin), headers: [:])
            }
            headers = sharing(with: origin)
            if method == "OPTIONS", let wanted = header("Access-Control-Request-Method") {
                return .preflight(
                    headers: headers.merging(permission(for: wanted, header)) { _, new in new })
            }
        }
        guard let key, !Self.isOpen(path) else { return .allowed(headers: headers) }
        let offered = [bearer(header("Authorization")), header("x-api-key")].compactMap(\.self)
        // All are compared, so that the time tells nothing.
        guard offered.map({ isSame(Array($0.utf8), Array(key.utf8)) }).contains(true) else {
            headers["WWW-Authenticate"] = "Bearer"
            return .refused(offered.isEmpty ? missingKey : wrongKey, headers: headers)
        }
        return .allowed(headers: headers)
    }

    /// What needs no key: the page, where a person can type it, and the question of a supervisor
    /// whether the server lives.
    private static func isOpen(_ path: String) -> Bool {
        path == "/" || path == "/health" || path.hasPrefix(Gateway.pagePartsPath)
    }
}

// MARK: names

extension AccessRules {
    /// Whether a `Host` header names this server. An address does: a page's name that leads here
    /// stays a name.
    private func knows(_ host: String) -> Bool {
        let name = hostName(host)
        let isAddress =
            name.hasPrefix("[") || name.allSatisfy { $0 == "." || ("0"..."9").contains($0) }
        return isAddress || name == "localhost" || name.hasSuffix(".localhost") || isListed(name)
    }

    private func isListed(_ name: String) -> Bool {
        hosts.contains { $0 == "*" || hostName($0) == name }
    }

    /// Whether this server gave the page.
    private func isOwn(_ origin: String, at host: String?) -> Bool {
        let place = place(of: origin)
        return place == host?.lowercased() || hosts.contains { hostName($0) == hostName(place) }
    }

    private func allows(_ origin: String) -> Bool {
        origins.contains { allowed in
            allowed == "*"
                || place(of: allowed) == place(of: origin)
                    && (!allowed.contains("://") || scheme(of: allowed) == scheme(of: origin))
        }
    }
}

/// Whether an origin is a page or an extension in a browser, or one that hides where it came from.
/// Editors and other programs made of web pages have schemes of their own, such as `app://notes`.
private func isOfBrowser(_ origin: String) -> Bool {
    let scheme = scheme(of: origin)
    return ["http", "https", "null"].contains(scheme) || scheme.hasSuffix("-extension")
}

private func scheme(of origin: String) -> String {
    origin.prefix { $0 != ":" }.lowercased()
}

/// An address without its scheme and path: a name, perhaps with a port.
private func place(of address: String) -> String {
    var rest = address.lowercased()[...]
    if let colon = rest.firstIndex(of: ":"), rest[colon...].hasPrefix("://") {
        rest = rest[colon...].dropFirst(3)
    }
    return String(rest.prefix { $0 != "/" })
}

/// Without scheme, port, path, and the dot that ends a full name.
private func hostName(_ address: String) -> String {
    let place = place(of: address)
    if place.hasPrefix("[") { return String(place.prefix { $0 != "]" }) + "]" }
    let name = place.prefix { $0 != ":" }
    return String(name.hasSuffix(".") ? name.dropLast() : name)
}

// MARK: headers

/// Lets a page read the answer. Never `*`, which browsers refuse beside a key.
private func sharing(with origin: String) -> [String: String] {
    [
        "Access-Control-Allow-Origin": origin, "Access-Control-Expose-Headers": "Retry-After",
        "Vary": "Origin",
    ]
}

/// Whatever a page's request needs, since the page itself is allowed.
private func permission(for method: String, _ header: (String) -> String?) -> [String: String] {
    var headers = [
        "Access-Control-Allow-Methods": method,
        // Seconds for which the browser need not ask again.
        "Access-Control-Max-Age": "600",
    ]
    headers["Access-Control-Allow-Headers"] = header("Access-Control-Request-Headers")
    // Some browsers ask before a public page reaches a private address.
    if header("Access-Control-Request-Private-Network") != nil {
        headers["Access-Control-Allow-Private-Network"] = "true"
    }
    return headers
}

// MARK: keys

/// The key in `Bearer KEY`.
private func bearer(_ authorization: String?) -> String? {
    guard let words = authorization?.split(separator: " "), words.count == 2,
        words[0].lowercased() == "bearer"
    else { return nil }
    return String(words[1])
}

/// Takes as long for a key that is nearly right as for any other of its length.
private func isSame(_ offered: [UInt8], _ key: [UInt8]) -> Bool {
    guard !key.isEmpty else { return false }
    var difference = offered.count ^ key.count
    for index in offered.indices { difference |= Int(offered[index] ^ key[index % key.count]) }
    return difference == 0
}

// MARK: errors

private let missingKey = GatewayError(
    .unauthorized, "This server requires an API key. Send it as `Authorization: Bearer KEY`.",
    code: "invalid_api_key")

private let wrongKey = GatewayError(
    .unauthorized, "Incorrect API key. Use the one that was passed to `bored serve --key`.",
    code: "invalid_api_key")

private func unknown(_ host: String) -> GatewayError {
    let name = hostName(host)
    return GatewayError(
        .forbidden,
        "The host name '\(name)' is not allowed. To allow it, start the server with `bored serve "
            + "--host \(name)`.", code: "unknown_host")
}

private func foreign(_ origin: String) -> GatewayError {
    GatewayError(
        .forbidden,
        "Requests from the origin '\(origin)' are not allowed. To allow them, start the server "
            + "with `bored serve --origin \(origin)`.", code: "unknown_origin")
}
