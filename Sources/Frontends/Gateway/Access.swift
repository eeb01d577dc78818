public import Primitives

/// The API server's access control: host, origin (CORS) and API key checks.
///
/// Local programs, including apps built on web views, and the server's own web UI are allowed.
/// Other sites' pages are not, even after DNS rebinding, because the browser still sends the
/// original host name.
public struct AccessRules: Hashable, Sendable {
    /// Additional host names that the API server accepts in a `Host` header, such as a proxy's. `*`
    /// allows any, and IP addresses are always allowed.
    public var hosts: [String]
    /// Additional web origins that may call the API server (CORS), such as `https://chat.example`.
    /// `*` allows any.
    public var origins: [String]
    /// The owner's API key. If nil and there are no customers, anyone who can reach the server may
    /// use it.
    public var key: String?
    /// The secret that requests must carry in `X-Owner-Token` to manage models. If nil, none may.
    public var ownerToken: String?
    public var sharing = Sharing.off
    /// Whether the server is the installed service, whose options `bored service set` changes.
    public var isInstalled = false

    /// Whether `bored page --share` has opened a server that is otherwise for this computer alone.
    public enum Sharing: Hashable, Sendable {
        case off
        case open(PhoneKey)
        /// The key was withdrawn or can't be read. Other devices still need one.
        case closed

        public var key: PhoneKey? { if case .open(let key) = self { key } else { nil } }
    }

    public init(hosts: [String] = [], origins: [String] = [], key: String? = nil) {
        self.hosts = hosts
        self.origins = origins
        self.key = key
    }

    /// The result of the API server's host, origin and API key checks for one request.
    public enum Verdict: Hashable, Sendable {
        /// The caller may use the route, and its response gets these extra CORS headers.
        case allowed(Caller, headers: [String: String])
        /// The request is a CORS preflight, to be answered with status 204 and these headers.
        case preflight(headers: [String: String])
        /// The request failed an access check, and the error response gets these extra headers.
        case refused(GatewayError, headers: [String: String])
    }

    /// Checks an HTTP request's host, origin and API key. `header` looks up a header
    /// case-insensitively, and `isLoopback` says whether the request came from this machine.
    public func verdict(
        method: String, path: String, isLoopback: Bool, customers: CustomerKeys = CustomerKeys(),
        today: CalendarDay = .first, header: (String) -> String?
    ) -> Verdict {
        // A path without a route has no handler. Only clients are told so, with status 404.
        let permitted = Gateway.route(method: method, path: path)?.callers ?? .clients
        if permitted == .ownerOnly, let error = ownerRefusal(method: method, header: header) {
            return .refused(error, headers: [:])
        }
        let (host, hasKeys) = (
            header("Host"), key != nil || customers.isRequired || sharing != .off && !isLoopback
        )
        // Remote clients with a key skip the host check, because a foreign page can't know the key.
        if isLoopback || !hasKeys, let host, !knows(host) {
            return .refused(unknown(host), headers: [:])
        }
        var headers: [String: String] = [:]
        if let origin = header("Origin"), !isOwn(origin, at: host) {
            // An app built on a web view is trusted like any other program on its machine.
            guard allows(origin) || !isOfBrowser(origin) else {
                return .refused(foreign(origin), headers: [:])
            }
            headers = corsHeaders(for: origin)
            if method == "OPTIONS", let wanted = header("Access-Control-Request-Method") {
                return .preflight(
                    headers: headers.merging(permission(for: wanted, header)) { _, new in new })
            }
        }
        guard !permitted.contains(.stranger) else { return .allowed(.stranger, headers: headers) }
        do throws(GatewayError) {
            let caller = try caller(
                among: permitted, requiresKey: hasKeys, customers, on: today, header: header)
            return .allowed(caller, headers: headers)
        } catch {
            if error.kind == .unauthorized { headers["WWW-Authenticate"] = "Bearer" }
            return .refused(error, headers: headers)
        }
    }

    /// Identifies who has sent a request. If it proves several identities, the first that its route
    /// permits counts.
    private func caller(
        among permitted: [Caller.Kind], requiresKey: Bool, _ customers: CustomerKeys,
        on today: CalendarDay, header: (String) -> String?
    ) throws(GatewayError) -> Caller {
        let offered = [bearer(header("Authorization")), header("x-api-key")].compactMap(\.self)
        // Compare every offered key, so that timing reveals nothing.
        func isOffered(_ known: String?) -> Bool {
            offered.map { isSame(Array($0.utf8), Array((known ?? "").utf8)) }.contains(true)
        }
        let (hasServerKey, hasPhoneKey) = (isOffered(key), isOffered(sharing.key?.text))
        let customer = Result { () throws(GatewayError) in
            try customers.customer(offering: offered, on: today)
        }
        var proven: [Caller] = []
        if !hasServerKey, case .success(let found?) = customer { proven.append(.customer(found)) }
        // An owner who has set no key must not be locked out by adding a customer.
        if hasOwnerToken(header), key == nil || hasServerKey || hasPhoneKey {
            proven.append(.owner)
        }
        if hasServerKey { proven.append(.serverKey) }
        if hasPhoneKey, let phone = sharing.key { proven.append(.phone(phone)) }
        if !requiresKey { proven.append(.keyless) }
        if let caller = proven.first(where: { permitted.contains($0.kind) }) { return caller }
        guard proven.isEmpty else { throw notPermitted }
        _ = try customer.get()
        guard !offered.isEmpty else { throw .missingKey }
        throw customers.isRequired ? .wrongCustomerKey : key == nil ? wrongPhoneKey : wrongKey
    }

    private func hasOwnerToken(_ header: (String) -> String?) -> Bool {
        isSame(Array((header("X-Owner-Token") ?? "").utf8), Array((ownerToken ?? "").utf8))
    }
}

// MARK: managing models

extension AccessRules {
    /// Why a request may not manage models, or nil if it may. Only the server's own web UI and
    /// programs that are not browsers qualify: neither `--origin` nor a `*` host extends that.
    private func ownerRefusal(method: String, header: (String) -> String?) -> GatewayError? {
        let strict = AccessRules(hosts: hosts.filter { $0 != "*" })
        let host = header("Host") ?? ""
        guard !hostName(host).isEmpty, strict.knows(host) else { return unknown(host) }
        let isOwnPage = header("Origin").map { origin in
            ["http", "https"].contains(scheme(of: origin))
                && ([host] + strict.hosts).contains { place(of: $0) == place(of: origin) }
        }
        guard isOwnPage ?? true, header("Sec-Fetch-Site") ?? "same-origin" == "same-origin" else {
            return otherSite
        }
        guard hasOwnerToken(header) else { return notOwner }
        let type = header("Content-Type")?.split(separator: ";").first?.lowercased()
        guard method != "POST" || type == "application/json" else {
            return GatewayError(.invalidRequest, "Send `Content-Type: application/json`.")
        }
        return nil
    }
}

// MARK: hosts and origins

extension AccessRules {
    /// Whether a `Host` header refers to this server. IP addresses always do, because DNS rebinding
    /// needs a name.
    private func knows(_ host: String) -> Bool {
        let name = hostName(host)
        let isAddress =
            name.hasPrefix("[") || name.allSatisfy { $0 == "." || ("0"..."9").contains($0) }
        return isAddress || name == "localhost" || name.hasSuffix(".localhost") || isListed(name)
    }

    private func isListed(_ name: String) -> Bool {
        hosts.contains { $0 == "*" || hostName($0) == name }
    }

    /// Whether a request's `Origin` header names this server itself, so that CORS does not apply.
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

/// Whether an origin belongs to a web page or a browser extension, or is opaque. Editors and other
/// apps built on web views have their own schemes, such as `app://notes`.
private func isOfBrowser(_ origin: String) -> Bool {
    let scheme = scheme(of: origin)
    return ["http", "https", "null"].contains(scheme) || scheme.hasSuffix("-extension")
}

private func scheme(of origin: String) -> String {
    origin.prefix { $0 != ":" }.lowercased()
}

/// The host and optional port of a URL.
private func place(of address: String) -> String {
    var rest = address.lowercased()[...]
    if let colon = rest.firstIndex(of: ":"), rest[colon...].hasPrefix("://") {
        rest = rest[colon...].dropFirst(3)
    }
    return String(rest.prefix { $0 != "/" })
}

/// The host of a URL, without the port or a trailing dot.
private func hostName(_ address: String) -> String {
    let place = place(of: address)
    if place.hasPrefix("[") { return String(place.prefix { $0 != "]" }) + "]" }
    let name = place.prefix { $0 != ":" }
    return String(name.hasSuffix(".") ? name.dropLast() : name)
}

// MARK: headers

/// The CORS headers that let a page read the response. The origin is never `*`, which browsers
/// reject for requests with credentials.
private func corsHeaders(for origin: String) -> [String: String] {
    [
        "Access-Control-Allow-Origin": origin,
        "Access-Control-Expose-Headers": "Retry-After, X-Ignored-Fields",
        "Vary": "Origin",
    ]
}

/// The response headers for a CORS preflight. They grant whatever method and headers are requested,
/// because the origin is already allowed.
private func permission(for method: String, _ header: (String) -> String?) -> [String: String] {
    var headers = [
        "Access-Control-Allow-Methods": method,
        // How long the browser may cache the preflight, in seconds.
        "Access-Control-Max-Age": "600",
    ]
    headers["Access-Control-Allow-Headers"] = header("Access-Control-Request-Headers")
    // Some browsers send this before a public page accesses a private address.
    if header("Access-Control-Request-Private-Network") != nil {
        headers["Access-Control-Allow-Private-Network"] = "true"
    }
    return headers
}

// MARK: keys

/// Extracts the API key from an `Authorization` header of the form `Bearer KEY`.
private func bearer(_ authorization: String?) -> String? {
    guard let words = authorization?.split(separator: " "), words.count == 2,
        words[0].lowercased() == "bearer"
    else { return nil }
    return String(words[1])
}

/// Compares a client's API key with the server's, in a time that depends only on the length of the
/// client's key, to prevent timing attacks.
private func isSame(_ offered: [UInt8], _ key: [UInt8]) -> Bool {
    guard !key.isEmpty else { return false }
    var difference = offered.count ^ key.count
    for index in offered.indices { difference |= Int(offered[index] ^ key[index % key.count]) }
    return difference == 0
}

// MARK: errors

extension GatewayError {
    static let missingKey = GatewayError(
        .unauthorized, "This server requires an API key. Send it as `Authorization: Bearer KEY`.",
        code: "invalid_api_key")
}

private let wrongKey = GatewayError(
    .unauthorized, "Incorrect API key. Use the one that was passed to `bored serve --key`.",
    code: "invalid_api_key")

private let wrongPhoneKey = GatewayError(
    .unauthorized, "Incorrect API key. Run `bored page --share` on the server for the current one.",
    code: "invalid_api_key")

private let notPermitted = GatewayError(
    .forbidden,
    "This API key can't use this route. Use the key that was passed to `bored serve --key`.",
    code: "owner_only")

private let notOwner = GatewayError(
    .forbidden,
    "This route requires the server's owner token. Open the web UI with `bored page`, or "
        + "send the token as `X-Owner-Token`.", code: "invalid_owner_token")

extension AccessRules {
    /// How to allow a host name. The option's list replaces the old one, which is not disclosed.
    private func advice(toAllow name: String) -> String {
        let others = hosts.isEmpty ? "" : ", and repeat `--host` for each name that it has now"
        return isInstalled
            ? "run `sudo bored service set --host \(name)` on the server's computer\(others)."
            : "start the server with `bored serve --host \(name)`\(others)."
    }

    fileprivate var otherSite: GatewayError {
        GatewayError(
            .forbidden,
            "Only the server's own web UI may manage models. Behind a proxy, "
                + advice(toAllow: "NAME"), code: "unknown_origin")
    }

    fileprivate func unknown(_ host: String) -> GatewayError {
        let name = hostName(host)
        return GatewayError(
            .forbidden,
            "The host name '\(name)' is not allowed. To allow it, " + advice(toAllow: name),
            code: "unknown_host")
    }
}

private func foreign(_ origin: String) -> GatewayError {
    GatewayError(
        .forbidden,
        "Requests from the origin '\(origin)' are not allowed. To allow them, start the server "
            + "with `bored serve --origin \(origin)`.", code: "unknown_origin")
}
