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
        case .allowed, .preflight: "owner"
        case .customer(let customer, _): customer.name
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

    @Test func `a customer's key opens none of the server's own routes but the mesh status`() {
        let routes = Gateway.routes.filter {
            $0.needsKey && Gateway.builtin(method: $0.method, path: $0.path) != nil
        }
        for route in routes where route.path != "/mesh" {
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

    @Test func `a request that never starts costs nothing`() throws {
        var quotas = quotas { ($0.tokenLimit, $0.requestLimit) = (100, 2) }
        let held = try quotas.reserve(prompts: [60], responseCount: 1, for: id, at: noon)
        #expect(refusal(quotas, prompt: 60)?.kind == .busy(retryAfter: 5))
        #expect(refusal(quotas, prompt: 100)?.isOverQuota == true)
        quotas.release(held)
        #expect(refusal(quotas, prompt: 99) == nil)
        #expect(quotas.takeUnsaved() == [])
    }

    @Test func `a response ends where it would take another request's tokens`() throws {
        var quotas = quotas { $0.tokenLimit = 100 }
        var first = try quotas.reserve(prompts: [10], responseCount: 2, for: id, at: noon)
        _ = try quotas.reserve(prompts: [49], responseCount: 1, for: id, at: noon)
        quotas.begin(prompt: 0, of: &first, on: today)
        quotas.begin(prompt: 0, of: &first, on: today)
        let mayGoOn = [39, 1].map { quotas.charge(responseTokenCount: $0, to: id, on: today) }
        #expect(mayGoOn == [true, false])
        #expect(
            quotas.takeUnsaved().map(\.usage) == [
                CustomerUsage(requestCount: 1, promptTokenCount: 10, responseTokenCount: 40)
            ])
    }

    @Test(arguments: [Customer.Period.day, .month])
    func `a quota renews at the time that its error names`(period: Customer.Period) {
        var quotas = quotas { ($0.tokenLimit, $0.period) = (10, period) }
        _ = quotas.charge(responseTokenCount: 10, to: id, on: today)
        #expect(refusal(quotas)?.kind == .busy(retryAfter: 43_200))
        #expect(refusal(quotas)?.message.contains("2027-02-01") == true)
        #expect(refusal(quotas, at: noon - 40 * 86_400) != nil)
        #expect(refusal(quotas, at: noon + 43_200) == nil)
        _ = quotas.charge(responseTokenCount: 10, to: id, on: today + 1)
        #expect((refusal(quotas, at: noon + 2 * 86_400) == nil) == (period == .day))
    }

    @Test func `usage that could not be saved still counts after the keys are read again`() {
        var quotas = quotas { $0.tokenLimit = 10 }
        _ = quotas.charge(responseTokenCount: 3, to: id, on: today)
        let unsaved = quotas.takeUnsaved()
        _ = quotas.charge(responseTokenCount: 2, to: id, on: today)
        quotas.keepUnsaved(unsaved)
        quotas.load(
            [(customer { $0.tokenLimit = 10 }, CustomerUsage(promptTokenCount: 2))], on: today)
        #expect(refusal(quotas, prompt: 2) == nil && refusal(quotas, prompt: 3) != nil)
        #expect(quotas.takeUnsaved().map(\.usage.tokenCount) == [5])
    }
}
