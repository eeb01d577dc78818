import Chats
import Gateway
import Identity
import Primitives
import Testing

private let id = CustomerID(rawValue: 7)
/// January 31, 2027, and noon on that day.
private let today = CalendarDay(number: 20_849)
private let noon = UInt64(today.number * 86_400 + 43_200)

private func customer(_ change: (inout Customer) -> Void = { _ in }) -> Customer {
    var customer = Customer(
        id: id, name: "acme", keyHash: Digest.of(Array("theirs".utf8), for: .apiKey))
    change(&customer)
    return customer
}

/// Tests who gets into an API server that has customers.
struct CustomerAccessTests {
    private func verdict(
        _ keys: CustomerKeys, _ headers: [String: String], path: String = "/v1/models",
        key: String? = nil, on day: CalendarDay = today
    ) -> String {
        var rules = AccessRules(key: key)
        rules.ownerToken = "token"
        let verdict = rules.verdict(
            method: "GET", path: path, isLoopback: true, customers: keys, today: day
        ) { $0 == "Host" ? "localhost" : headers[$0] }
        return switch verdict {
        case .allowed(.customer(let customer), _): customer.name
        case .allowed, .preflight: "owner"
        case .refused(let error, _): "\(error.kind.status)"
        }
    }

    private func keys(_ customers: Customer...) -> CustomerKeys {
        var keys = CustomerKeys()
        keys.load(customers)
        return keys
    }

    @Test func `a key works through its last day`() {
        let keys = keys(customer { $0.lastDay = today })
        #expect(verdict(keys, ["x-api-key": "theirs"]) == "acme")
        #expect(verdict(keys, ["Authorization": "Bearer theirs"], key: "mine") == "acme")
        #expect(verdict(keys, ["x-api-key": "theirs"], on: today + 1) == "401")
        #expect(verdict(keys, ["x-api-key": ""]) == "401")
    }

    @Test func `a server that has had customers never opens again`() {
        #expect(verdict(keys(), [:]) == "owner")
        var keys = keys(customer { $0.keyHash = nil })
        #expect(verdict(keys, [:]) == "401")
        keys.load([])
        #expect(verdict(keys, [:]) == "401")
        #expect(verdict(keys, [:], path: "/health") == "owner")
    }

    @Test func `unreadable keys shut out everyone but the owner`() {
        var keys = keys(customer())
        keys.lose()
        #expect(verdict(keys, ["x-api-key": "theirs"]) == "503")
        #expect(verdict(keys, [:]) == "401")
        #expect(verdict(keys, ["x-api-key": "mine"], key: "mine") == "owner")
        #expect(verdict(keys, ["X-Owner-Token": "token"]) == "owner")
    }

    @Test func `the owner token replaces only a key that was never set`() {
        let (keys, token) = (keys(customer()), ["X-Owner-Token": "token"])
        #expect(verdict(keys, token) == "owner")
        #expect(verdict(keys, token, key: "mine") == "401")
        #expect(verdict(keys, ["X-Owner-Token": "token", "x-api-key": "theirs"]) == "acme")
    }

    @Test
    func
        `a customer's key opens none of the server's own routes but status, usage and PDF files`()
    {
        let routes = Gateway.routes.filter {
            !$0.callers.contains(.stranger)
                && Gateway.builtin(method: $0.method, path: $0.path) != nil
        }
        for route in routes where !["/mesh", "/mesh/pdf", "/v1/usage"].contains(route.path) {
            #expect(verdict(keys(customer()), ["x-api-key": "theirs"], path: route.path) == "403")
        }
        let both = ["x-api-key": "theirs", "X-Owner-Token": "token"]
        #expect(verdict(keys(customer()), both, path: "/mesh/action", key: "mine") == "403")
    }

    @Test func `models are allowed by any spelling of their name or by digest`() {
        let customer = customer { $0.models = ["Qwen3:latest", "ABCDEF01"] }
        #expect(customer.mayUse(model: "qwen3", digest: "00"))
        #expect(customer.mayUse(model: "other", digest: "abcdef0123"))
        #expect(!customer.mayUse(model: "qwen3-large", digest: "abcdef02"))
    }
}

/// Tests the reservation and settlement of customers' quotas.
struct QuotaTests {
    private func quotas(_ change: (inout Customer) -> Void) -> Quotas {
        var quotas = Quotas()
        quotas.load([(customer(change), CustomerUsage())], on: today)
        return quotas
    }

    private func refusal(
        _ quotas: Quotas, prompt: Int = 1, at seconds: UInt64 = noon
    ) -> GatewayError? {
        var quotas = quotas
        do {
            _ = try quotas.reserve(prompts: [prompt], responseCount: 1, for: id, at: seconds)
            return nil
        } catch {
            return error
        }
    }

    private func use(_ count: Int, of quotas: inout Quotas, on day: CalendarDay) throws {
        let held = try quotas.reserve(
            prompts: [], responseCount: 1, for: id, at: UInt64(day.number) * 86_400)
        quotas.release(held, charging: CustomerUsage(responseTokenCount: count), on: day)
    }

    @Test func `a request that fails costs nothing`() throws {
        var quotas = quotas { ($0.tokenLimit, $0.requestLimit) = (100, 2) }
        var held = try quotas.reserve(prompts: [60], responseCount: 1, for: id, at: noon)
        quotas.begin(prompt: 0, of: &held)
        #expect(refusal(quotas, prompt: 60)?.kind == .busy(retryAfter: 5))
        #expect(refusal(quotas, prompt: 100)?.isOverQuota == true)
        quotas.release(held, on: today)
        #expect(refusal(quotas, prompt: 99) == nil)
    }

    @Test func `a response ends where it would take another request's tokens`() throws {
        var quotas = quotas { $0.tokenLimit = 100 }
        var first = try quotas.reserve(prompts: [10], responseCount: 2, for: id, at: noon)
        _ = try quotas.reserve(prompts: [49], responseCount: 1, for: id, at: noon)
        quotas.begin(prompt: 0, of: &first)
        quotas.begin(prompt: 0, of: &first)
        let mayContinue = [39, 1].map {
            quotas.take(responseTokenCount: $0, for: &first, on: today)
        }
        #expect(mayContinue == [true, false])
        #expect(
            first.taken
                == CustomerUsage(requestCount: 1, promptTokenCount: 10, responseTokenCount: 40))
    }

    @Test(arguments: [Customer.Period.day, .month])
    func `a quota renews at the time that its error names`(period: Customer.Period) throws {
        var quotas = quotas { ($0.tokenLimit, $0.period) = (10, period) }
        try use(10, of: &quotas, on: today)
        #expect(refusal(quotas)?.kind == .busy(retryAfter: 43_200))
        #expect(refusal(quotas)?.message.contains("2027-02-01") == true)
        #expect(refusal(quotas, at: noon - 40 * 86_400) != nil)
        #expect(refusal(quotas, at: noon + 43_200) == nil)
        try use(10, of: &quotas, on: today + 1)
        #expect((refusal(quotas, at: noon + 2 * 86_400) == nil) == (period == .day))
    }

    @Test func `usage that could not be saved still counts after the keys are read again`() {
        var quotas = Quotas()
        quotas.load(
            [(customer { $0.tokenLimit = 10 }, CustomerUsage(promptTokenCount: 2))], on: today)
        for day in [today, today + -40] {
            quotas.add(unsaved: CustomerUsage(promptTokenCount: 5), of: id, on: day)
        }
        #expect(refusal(quotas, prompt: 2) == nil && refusal(quotas, prompt: 3) != nil)
    }
}

/// Tests how customers share the API server's places.
struct CustomerAdmissionTests {
    private func admitted(
        _ count: Int, of customer: Customer, to admission: inout CustomerAdmission,
        at now: Instant = .origin
    ) -> Int {
        (0..<count).count { _ in (try? admission.open(for: customer, at: now)) != nil }
    }

    @Test func `bursts leave places for the next customer`() {
        var admission = CustomerAdmission(capacity: 256)
        let counts = (1...3).map {
            admitted(
                300, of: Customer(id: CustomerID(rawValue: $0), name: "", keyHash: nil),
                to: &admission)
        }
        #expect(counts == [128, 64, 32])
    }

    @Test func `a key's own limits on concurrency and rate apply`() {
        var admission = CustomerAdmission(capacity: 256)
        let limited = customer { ($0.concurrentLimit, $0.rateLimit) = (2, 3) }
        var counts = [admitted(5, of: limited, to: &admission)]
        for _ in 0..<2 { admission.close(for: id) }
        for seconds in [0, 19, 20] {
            counts.append(admitted(5, of: limited, to: &admission, at: .origin + .seconds(seconds)))
        }
        #expect(counts == [2, 1, 0, 1])
    }
}
