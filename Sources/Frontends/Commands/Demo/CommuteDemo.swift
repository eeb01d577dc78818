import Chats
import Generating
import Glibc
import Identity
import JSON
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import Runtime
import Store
import Tensors
import TextGeneration
import Transformers
import Wire

/// `bored demo --commute`: shows generation continuing while nodes leave and join. The nodes are
/// real processes, presented as cars that drive away and park. Every node that leaves is running a
/// stage of the current request.
enum CommuteDemo {
    static func run(_ settings: Settings) throws -> Int32 {
        let nodeCount = try settings.integer(.nodes, in: 4...64) ?? 8
        let layers = try settings.integer(.layers, in: 1...Limits.layerCount) ?? 2
        let pace = try settings.integer(.pace, in: 0...1_000) ?? 45
        let textCount = try settings.integer(.texts, in: 1...100) ?? 3
        let place = try TemporaryDirectory(prefix: "bored-commute")
        let fleet = DemoNodes(directory: place.path, swarm: "commute-\(getpid())", layers: layers)
        defer { fleet.stop() }
        let screen = CommuteScreen(isJSON: settings.wantsJSON)
        screen.line("\(nodeCount) cars park and serve up to \(layers) layers each.")
        try fleet.start(count: nodeCount)
        let address = try fleet.address()
        let client = try fleet.clientSettings(settings, text: "Tell me a story", peer: address)
        _ = try DemoCommand.waitUntilCovered(client, fleet, address, holderCount: 2)
        screen.line("Every layer of the model has two holders. A reader sends a prompt and reads")
        screen.line("one token every \(pace) ms, because at full speed it would finish instantly.")
        let drive = CommuteDrive(fleet: fleet, screen: screen)
        let reader = try Reader(client, fleet, drive, screen, pace: .milliseconds(pace))
        let answers = try reader.run(prompt: client.operands[0], count: textCount)
        return conclude(answers, drive, screen)
    }

    private static func conclude(
        _ answers: [(mesh: Answer, alone: Answer)], _ drive: CommuteDrive, _ screen: CommuteScreen
    ) -> Int32 {
        let isEqual = answers.allSatisfy { mesh, alone in
            mesh.ids == alone.ids && mesh.text == alone.text
        }
        let tokenCount = answers.reduce(0) { $0 + $1.mesh.ids.count }
        let all = drive.stalls()
        let (median, longest) = (all.isEmpty ? 0 : all[all.count / 2], all.last ?? 0)
        screen.line(
            "\n\(tokenCount) tokens, one every \(decimal(drive.usual.seconds * 1_000, 0)) ms. "
                + "\(drive.departures.count) cars left mid-response and \(drive.arrivalCount) "
                + "parked.")
        screen.line(
            "Stalls: median \(decimal(median, 0)) ms, longest \(decimal(longest, 0)) ms.")
        for way in CommuteDrive.Way.allCases {
            let stalls = drive.stalls(way).map { decimal($0, 0) }
            if !stalls.isEmpty {
                screen.line("  \(way.rawValue): \(stalls.joined(separator: ", ")) ms")
            }
        }
        screen.line(
            isEqual
                ? "A single machine generates the same text, token for token."
                : "MISMATCH: a single machine generates different text: "
                    + "\(answers.map(\.alone.text))")
        screen.object(object(answers, drive, isEqual: isEqual, median, longest))
        return isEqual ? 0 : 1
    }

    private static func object(
        _ answers: [(mesh: Answer, alone: Answer)], _ drive: CommuteDrive, isEqual: Bool,
        _ median: Double, _ longest: Double
    ) -> JSONLine {
        var line = JSONLine()
        line.add("texts", answers.map(\.mesh.text))
        line.add("tokens", answers.reduce(0) { $0 + $1.mesh.ids.count })
        line.add("equal", isEqual)
        line.add("usualMilliseconds", drive.usual.seconds * 1_000)
        line.add("medianStallMilliseconds", median)
        line.add("longestStallMilliseconds", longest)
        line.add(
            "departures",
            drive.departures.map { departure in
                var object = JSONLine()
                object.add("car", departure.car)
                object.add("how", departure.way.rawValue)
                object.add("layers", [departure.layers.lower, departure.layers.upper])
                object.add("heirs", departure.successors)
                if let stall = departure.stall {
                    object.add("stallMilliseconds", stall.seconds * 1_000)
                }
                return object
            })
        line.add("arrivals", drive.arrivalCount)
        return line
    }
}

/// The commute demo's client, which requests several responses from the mesh in sequence.
struct Reader {
    private let client: Settings
    private let fleet: DemoNodes
    private let drive: CommuteDrive
    private let screen: CommuteScreen
    private let pace: Interval
    private let store: ModelStore

    init(
        _ client: Settings, _ fleet: DemoNodes, _ drive: CommuteDrive, _ screen: CommuteScreen,
        pace: Interval
    ) throws {
        self.client = client
        self.fleet = fleet
        self.drive = drive
        self.screen = screen
        self.pace = pace
        let directory = try client.dataDirectory()
        store = ModelStore(in: directory)
        try EmbeddedModel.add(to: store, keys: try directory.keys())
    }

    /// Generates the commute demo's responses on the mesh, and returns each paired with the same
    /// response generated in this process.
    func run(prompt: String, count: Int) throws -> [(mesh: Answer, alone: Answer)] {
        let peers = BootstrapPeers(addresses: [try fleet.address()], swarm: .open(fleet.swarm))
        let mesh = try PromptClient(client, as: ClientIdentity(), peers: peers) {
            ($0.session.timeout, $0.session.announcesReaders) = (.seconds(20), false)
            $0.draft = .none
        }
        defer { mesh.leave() }
        let local = try DemoRequest.responder(in: store)
        let seed = try client.seed(.seed) ?? 7
        var answers: [(mesh: Answer, alone: Answer)] = []
        for number in 0..<UInt64(count) {
            let request = try DemoRequest.make(prompt, seed: seed &+ number, tokenCount: 250)
            screen.line("\nreader>  \(prompt)")
            drive.begin()
            let answer = try mesh.respond(to: request, pace: pace, watch: drive.take)
            drive.end()
            answers.append((answer, try local.respond(to: request, pool: SerialFor())))
            guard answer.finish != .cancelled else {
                throw CommandError("Interrupted.", exitCode: 130)
            }
        }
        return answers
    }
}

/// Decides which node of the commute demo leaves when, and measures how long generation stalls.
final class CommuteDrive {
    /// The ways in which the commute demo makes a node leave, used in rotation: a pause, SIGTERM or
    /// SIGKILL.
    enum Way: String, CaseIterable {
        case pause = "bored pause"
        case term = "SIGTERM"
        case kill = "kill -9"

        var sentence: String {
            switch self {
            case .pause: "drives away: its owner runs bored pause"
            case .term: "drives away: SIGTERM"
            case .kill: "vanishes without warning: kill -9"
            }
        }
    }

    /// A node's departure during a response, and the stall that it caused.
    struct Departure {
        var car: Int
        var layers: LayerRange
        var way: Way
        /// The number of a response's tokens generated before a demo node left its chain.
        var tokenCount: Int
        /// The number of a response's tokens generated before a departed demo node was replaced.
        var continuedAt: Int?
        var successors: [Int] = []
        /// How long generation stalled when a demo node left: the longest gap between tokens around
        /// then, minus the median gap. Nil if the response had already ended.
        var stall: Interval?
    }

    private static let firstMove = Interval.milliseconds(900)
    private static let nextMove = Interval.milliseconds(1_700)

    private let fleet: DemoNodes
    private let screen: CommuteScreen
    private var chain: [ChainStatus.Stage] = []
    /// The arrival time of each token of the current response.
    private var tokens: [Instant] = []
    private var gaps: [Interval] = []
    private var moveAt = Instant.never
    private var open: Departure?
    private var paused: [DemoNodes.Member] = []
    private(set) var departures: [Departure] = []
    private(set) var arrivalCount = 0

    init(fleet: DemoNodes, screen: CommuteScreen) {
        self.fleet = fleet
        self.screen = screen
    }

    // MARK: Generation events

    func begin() {
        tokens = []
        moveAt = SystemClock.now() + Self.firstMove
    }

    func take(_ event: AnswerUpdate<RequestError>) {
        switch event {
        case .chain(.opened(let seats)):
            chain = seats
            screen.event("Chain: " + seats.map(describe).joined(separator: ", ") + ".")
        case .chain(.repaired(let seats)):
            chain = seats
            let layers = open?.layers
            let successors = seats.filter { layers?.overlaps($0.layers) ?? false }
            open?.successors = successors.map { fleet.member($0.node)?.number ?? 0 }
            open?.continuedAt = tokens.count
        case .chain(.waiting(let missing, _)):
            let layers = missing.map(\.inclusiveText).joined(separator: ", ")
            screen.event("No car has layers \(layers), so generation waits until one does.")
        case .text(_, let text, _):
            let now = SystemClock.now()
            if let last = tokens.last { gaps.append(now.since(last)) }
            tokens.append(now)
            if text.first?.isWhitespace == true { betweenWords() }
            screen.text(text)
        default: break
        }
    }

    /// Marks the end of a response in the commute demo. A node that left just before the end caused
    /// no stall.
    func end() {
        if let open { departures.append(open) }
        open = nil
        moveAt = .never
    }

    /// Reports a finished stall of the commute demo, and makes the next node leave if that is due.
    /// It runs between words of the response, where status lines can be printed.
    private func betweenWords() {
        let now = SystemClock.now()
        if let departure = open { conclude(departure) }
        if open == nil, moveAt <= now { depart(at: now) }
    }

    /// Measures and prints how long generation stalled after a demo node left, once two tokens have
    /// followed its replacement.
    private func conclude(_ departure: Departure) {
        guard let continuedAt = departure.continuedAt, tokens.count >= continuedAt + 2 else {
            return
        }
        var departure = departure
        let around = tokens[(departure.tokenCount - 1)...]
        let longest = zip(around.dropFirst(), around).map { $0.since($1) }.max() ?? .zero
        let stall = longest > usual ? longest - usual : .zero
        departure.stall = stall
        departures.append(departure)
        open = nil
        let cars = departure.successors.map { "car \($0)" }.joined(separator: " and ")
        let cache = departure.way == .kill ? "rebuilt the KV cache" : "received the KV cache"
        let wait = "generation stalled for \(decimal(stall.seconds * 1_000, 0)) ms"
        screen.event("\(cars.prefix(1).uppercased())\(cars.dropFirst()) \(cache): \(wait).")
    }

    // MARK: Leaving and joining

    private func depart(at now: Instant) {
        moveAt = now + Self.nextMove
        let turn = departures.count
        let way = Way.allCases[turn % Way.allCases.count]
        // Rotate through the stages so that each one is eventually lost in every way.
        let place = (turn + turn / Way.allCases.count) % chain.count
        guard let car = fleet.member(chain[place].node) else { return }
        switch way {
        case .pause:
            guard (try? car.data.pause(until: nil)) != nil else { return }
            _ = car.data.nudge()
        case .term, .kill: fleet.end(car, isSudden: way == .kill)
        }
        open = Departure(
            car: car.number, layers: chain[place].layers, way: way, tokenCount: tokens.count)
        let seat = "Car \(car.number) (layers \(chain[place].layers.inclusiveText))"
        screen.event("\(seat) \(way.sentence). \(arrive())")
        if way == .pause { paused.append(car) }
    }

    /// Simulates a car parking in the commute demo: resumes a paused node, or starts a new one.
    private func arrive() -> String {
        if let car = paused.first, (try? car.data.resume()) != nil {
            paused.removeFirst()
            _ = car.data.nudge()
            arrivalCount += 1
            return "Car \(car.number) parks again."
        }
        guard let car = try? fleet.start() else { return "" }
        arrivalCount += 1
        return "Car \(car.number) parks."
    }

    private func describe(_ seat: ChainStatus.Stage) -> String {
        "car \(fleet.member(seat.node)?.number ?? 0) (layers \(seat.layers.inclusiveText))"
    }

    // MARK: Results

    /// The median time between two generated tokens in the commute demo.
    var usual: Interval {
        let sorted = gaps.sorted()
        return sorted.isEmpty ? .zero : sorted[sorted.count / 2]
    }

    /// How long generation stalled each time a demo node left, in milliseconds and shortest first,
    /// optionally for only one way of leaving.
    func stalls(_ way: Way? = nil) -> [Double] {
        departures.filter { way == nil || $0.way == way }
            .compactMap { $0.stall.map { $0.seconds * 1_000 } }.sorted()
    }
}

/// Prints the commute demo's generated text, interleaved with lines about nodes leaving and
/// joining.
final class CommuteScreen {
    private static let indent = "         "
    /// The terminal column after which the commute demo wraps generated text at the next space.
    private static var fullColumn: Int { min(70, width - 10) }
    private static var width: Int { Terminal.columnCount() ?? Terminal.usualColumnCount }
    private let isJSON: Bool
    private let isTerminal = Console.isScreen
    private let start = SystemClock.now()
    private var column = 0

    init(isJSON: Bool) { self.isJSON = isJSON }

    /// Prints the next chunk of the commute demo's generated text, wrapping between words.
    func text(_ piece: String) {
        guard !isJSON else { return }
        for character in piece {
            let isSpace = character == " " || character == "\n"
            if isSpace, character == "\n" || column >= Self.fullColumn { endLine() }
            if isSpace, column == 0 { continue }
            if column == 0 {
                Console.out(Self.indent)
                column = Self.indent.count
            }
            Console.out(String(character))
            column += 1
        }
    }

    /// Prints an event of the commute demo, such as a node leaving, with the seconds since the
    /// start.
    func event(_ sentence: String) {
        guard !isJSON else { return }
        endLine()
        let seconds = decimal(SystemClock.now().since(start).seconds, 1)
        let time = String(repeating: " ", count: max(0, 5 - seconds.count)) + seconds
        let lines = TextLines.wrap(
            "\(time) s  \(sentence)", width: isTerminal ? Self.width : .max, indent: 9)
        // Dim events so that the generated text stands out.
        for line in lines { Console.line(isTerminal ? "\u{1B}[2m\(line)\u{1B}[0m" : line) }
    }

    /// Prints a sentence of the commute demo's narration on its own line, unless the output is
    /// JSON.
    func line(_ sentence: String) {
        guard !isJSON else { return }
        endLine()
        Console.sentence(sentence)
    }

    func object(_ line: JSONLine) {
        if isJSON { Console.line(line.text) }
    }

    private func endLine() {
        if column > 0 { Console.out("\n") }
        column = 0
    }
}
