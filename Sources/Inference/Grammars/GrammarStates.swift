import Primitives

/// A grammar's deterministic automaton, built lazily as input reaches new states. Each state is the
/// set of grammar nodes, with their call stacks, that the text could be at.
struct GrammarStates: Sendable {
    /// A position in a compiled grammar: a node and its call stack.
    private struct Place: Hashable {
        var node: Int32
        /// The index of a grammar position's innermost stack frame (a rule call, a loop or a
        /// length-limited string), or 0 at the top level.
        var frame: Int32
    }

    /// A frame of the grammar matcher's stack, for a rule call, a loop, an object's members or a
    /// length-limited string.
    private struct Frame: Hashable {
        var parent: Int32
        /// The grammar node that a stack frame refers to: a call's return node, or the node of the
        /// loop or length-limited string itself.
        var node: Int32
        /// The counter in a grammar stack frame: a loop's completed iterations or a string's
        /// characters, capped once the count no longer matters. It is -1 for rule calls. For an
        /// object it is the index of the record of its members.
        var count: Int32
    }

    /// A state of a grammar's automaton: the grammar positions that can consume the next byte, and
    /// whether the text may end.
    private struct State: Hashable {
        var places: [Place]
        var isEnd: Bool
    }

    static let dead: Int32 = 0

    private let nodes: [GrammarProgram.Node]
    private let startNode: Int32
    /// The equivalence class of each byte value, which shrinks the automaton's transition table.
    /// Bytes that the grammar never distinguishes share a class.
    private let classes: [UInt8]
    private let classCount: Int

    private var frames: [Frame] = [Frame(parent: 0, node: 0, count: -1)]
    private var frameNumbers: [Frame: Int32] = [:]
    /// The distinct records of an object's members that the grammar matcher's stack frames refer
    /// to, and their total size.
    private var progresses: [MemberProgress] = []
    private var progressNumbers: [MemberProgress: Int32] = [:]
    private var progressWordCount = 0
    private var states: [State] = []
    private var stateNumbers: [State: Int32] = [:]
    /// The grammar automaton's transition table: the next state for each state and byte class, or
    /// -1 if it has not been computed.
    private var transitions: [Int32] = []
    private(set) var start = GrammarStates.dead
    /// The number of places in all states.
    private var placeCount = 0
    /// How many more places may be visited to find transitions. Below zero, unknown ones are dead.
    var effortLeft = Int.max
    /// Whether a state lacks some of its places. Which ones depends on what was cached before.
    private(set) var isIncomplete = false

    init(_ program: GrammarProgram, start: Int) {
        nodes = program.nodes
        startNode = Int32(start)
        var isFirst = Array(repeating: false, count: 257)
        for case .step(let edges) in program.nodes {
            for edge in edges {
                isFirst[Int(edge.lower)] = true
                isFirst[Int(edge.upper) + 1] = true
            }
        }
        var last: UInt8 = 0
        classes = (0..<256).map { byte in
            if byte > 0 && isFirst[byte] { last += 1 }
            return last
        }
        classCount = Int(last) + 1
        begin()
    }

    private mutating func begin() {
        _ = number(of: State(places: [], isEnd: false))
        start = state(reachedFrom: [Place(node: startNode, frame: 0)])
    }

    /// Whether a state of the grammar's automaton is accepting, so that the text may end there.
    func isEnd(_ state: Int32) -> Bool { states[Int(state)].isEnd }
    /// Whether the grammar allows no further byte in this automaton state.
    func isLast(_ state: Int32) -> Bool { states[Int(state)].places.isEmpty }

    /// How many more characters the grammar allows in the JSON string being generated. Nil outside
    /// strings, and if the next character could also match something else.
    func room(in state: Int32) -> Int? {
        var room: Int?
        for place in states[Int(state)].places {
            guard place.node == GrammarProgram.character else {
                if takesPlainByte(place) { return nil }
                continue
            }
            let frame = frames[Int(place.frame)]
            guard case .loop(_, _, let maximum, _) = nodes[Int(frame.node)] else { return nil }
            room = max(room ?? 0, maximum.map { $0 - Int(frame.count) } ?? .max)
        }
        return room
    }

    /// Returns a canonical grammar state that allows the same continuations of up to `byteCount`
    /// bytes as `state`. Repetition counts matter only near their bounds, so a long text needs few
    /// distinct token masks.
    mutating func representative(of state: Int32, byteCount: Int) -> Int32 {
        let old = states[Int(state)]
        var places: [Place] = []
        for place in old.places {
            guard effortLeft >= 0 else { return state }
            let frame = representative(ofFrame: place.frame, byteCount: byteCount)
            places.append(Place(node: place.node, frame: frame))
        }
        guard places != old.places else { return state }
        places.sort { ($0.node, $0.frame) < ($1.node, $1.frame) }
        let different = zip(places.dropFirst(), places).filter { $0 != $1 }.map(\.0)
        return number(of: State(places: places.prefix(1) + different, isEnd: old.isEnd))
    }

    private mutating func representative(ofFrame number: Int32, byteCount: Int) -> Int32 {
        // A text can nest more deeply than a thread's stack would allow calls to.
        var (chain, next) = ([Int32](), number)
        while next != 0 {
            chain.append(next)
            next = frames[Int(next)].parent
        }
        effortLeft -= chain.count
        var parent: Int32 = 0
        for number in chain.reversed() {
            let old = frames[Int(number)]
            var frame = old
            frame.parent = parent
            if old.count > 0, let bounds = bounds(of: old) {
                let left = (bounds.maximum ?? .max) - Int(old.count)
                if Int(old.count) > bounds.minimum, left > byteCount + bounds.reserve {
                    frame.count = Int32(clamping: bounds.minimum)
                }
            }
            parent = frame == old ? number : self.number(of: frame)
        }
        return parent
    }

    private func bounds(of frame: Frame) -> TextBounds? {
        switch nodes[Int(frame.node)] {
        case .loop(_, let minimum, let maximum, _):
            TextBounds(minimum: minimum, maximum: maximum)
        case .countedText(_, let bounds, _): bounds
        case .end, .step, .fork, .call, .countedCharacter, .members, .gate: nil
        }
    }

    private func takesPlainByte(_ place: Place) -> Bool {
        guard case .step(let edges) = nodes[Int(place.node)] else { return false }
        let special = [UInt8(ascii: "\""), UInt8(ascii: "\\")]
        return edges.contains { edge in
            edge.upper >= 0x20 && !(edge.lower == edge.upper && special.contains(edge.lower))
        }
    }

    /// Whether a grammar state accepts any sequence of these bytes, always leading to the same
    /// state. Tokens made of them then need no individual checks.
    mutating func takesAll(_ bytes: some Collection<UInt8>, in state: Int32) -> Bool {
        guard let first = bytes.first else { return true }
        let next = step(state, first)
        guard next != Self.dead else { return false }
        for byte in bytes where step(state, byte) != next || step(next, byte) != next {
            return false
        }
        return true
    }

    /// Returns the grammar automaton's next state after one byte, computing the transition on first
    /// use.
    @inline(__always)
    mutating func step(_ state: Int32, _ byte: UInt8) -> Int32 {
        let known = transitions[Int(state) * classCount + Int(classes[Int(byte)])]
        return known >= 0 ? known : find(state, byte)
    }

    /// Walks a trie of tokens and adds to `set` those that the grammar allows in `state`.
    mutating func add(_ group: TokenGroup, from state: Int32, to set: inout TokenSet) {
        var path = Array(repeating: state, count: group.depth + 1)
        var index = 0
        while index < group.nodes.count {
            let node = group.nodes[index]
            let next = step(path[Int(node.depth)], node.byte)
            if next == Self.dead {
                index = Int(node.end)
                continue
            }
            if node.id >= 0 { set.insert(Int(node.id)) }
            path[Int(node.depth) + 1] = next
            index += 1
        }
    }

    private mutating func find(_ state: Int32, _ byte: UInt8) -> Int32 {
        effortLeft -= states[Int(state)].places.count
        guard effortLeft >= 0 else { return Self.dead }
        var places: [Place] = []
        for place in states[Int(state)].places {
            guard case .step(let edges) = nodes[Int(place.node)] else { continue }
            for edge in edges where edge.lower <= byte && byte <= edge.upper {
                places.append(Place(node: Int32(edge.target), frame: place.frame))
            }
        }
        let next = places.isEmpty ? Self.dead : self.state(reachedFrom: places)
        transitions[Int(state) * classCount + Int(classes[Int(byte)])] = next
        return next
    }

    private mutating func number(of state: State) -> Int32 {
        if let known = stateNumbers[state] { return known }
        let number = Int32(states.count)
        stateNumbers[state] = number
        states.append(state)
        placeCount += state.places.count
        transitions += repeatElement(-1, count: classCount)
        return number
    }

    private mutating func number(of frame: Frame) -> Int32 {
        if let known = frameNumbers[frame] { return known }
        let number = Int32(frames.count)
        frameNumbers[frame] = number
        frames.append(frame)
        return number
    }

    /// Returns the automaton state for the epsilon closure of some grammar positions: all positions
    /// reachable from them without consuming a byte.
    private mutating func state(reachedFrom places: [Place]) -> Int32 {
        var pending = places
        var seen: Set<Place> = []
        var state = State(places: [], isEnd: false)
        while let place = pending.popLast() {
            // Beyond the limit, some paths are dropped, but never all.
            guard seen.count < Limits.grammarPlaceCount, seen.insert(place).inserted else {
                continue
            }
            switch nodes[Int(place.node)] {
            case .step(let edges): if !edges.isEmpty { state.places.append(place) }
            case .fork(let ways):
                for way in ways { pending.append(Place(node: Int32(way), frame: place.frame)) }
            case .call(let rule, let next):
                var frame = place.frame
                // A tail call needs no frame, which makes tail recursion free.
                if nodes[next] != .end {
                    frame = number(of: Frame(parent: frame, node: Int32(next), count: -1))
                }
                pending.append(Place(node: Int32(rule), frame: frame))
            case .loop: arrive(at: place, count: 0, &pending)
            case .countedText(let start, _, _):
                let frame = Frame(parent: place.frame, node: place.node, count: 0)
                pending.append(Place(node: Int32(start), frame: number(of: frame)))
            case .countedCharacter(let step, let rests):
                begin(step, rests, in: frames[Int(place.frame)], &pending)
            case .members(let list):
                let frame = Frame(
                    parent: place.frame, node: place.node, count: number(of: list.start))
                continueMembers(list, in: frame, isFirst: true, &pending)
            case .gate(let gate, let next): pass(gate, from: place, to: next, &pending)
            case .end:
                if place.frame == 0 {
                    state.isEnd = true
                } else {
                    leave(frames[Int(place.frame)], &pending)
                }
            }
        }
        effortLeft -= seen.count
        if seen.count == Limits.grammarPlaceCount { isIncomplete = true }
        state.places.sort { ($0.node, $0.frame) < ($1.node, $1.frame) }
        return number(of: state)
    }

    /// Lets a length-limited JSON string take another character, if it can still reach a valid
    /// length afterward. `text` is the stack frame that counts its characters.
    private mutating func begin(
        _ step: Int, _ rests: [Int32], in text: Frame, _ pending: inout [Place]
    ) {
        guard case .countedText(_, let bounds, _) = nodes[Int(text.node)] else { return }
        let count = Int(text.count) + 1
        let rest = rests[max(0, bounds.minimum - count)]
        guard rest != TextCount.impossible, count + Int(rest) <= bounds.maximum ?? .max else {
            return
        }
        var frame = text
        frame.count = Int32(clamping: min(count, bounds.maximum ?? bounds.minimum))
        pending.append(Place(node: Int32(step), frame: number(of: frame)))
    }

    /// Pops a grammar stack frame at the end of a rule call, loop iteration or length-limited
    /// string, and queues the positions that follow.
    private mutating func leave(_ frame: Frame, _ pending: inout [Place]) {
        let back = Place(node: frame.node, frame: frame.parent)
        guard frame.count >= 0 else { return pending.append(back) }
        if case .countedText(_, let bounds, let next) = nodes[Int(frame.node)] {
            guard Int(frame.count) >= bounds.minimum else { return }
            pending.append(Place(node: Int32(next), frame: frame.parent))
        } else if case .members(let list) = nodes[Int(frame.node)] {
            continueMembers(list, in: frame, isFirst: false, &pending)
        } else {
            arrive(at: back, count: Int(frame.count) + 1, &pending)
        }
    }

    /// Queues the positions that can follow `count` iterations of a grammar loop: another
    /// iteration, the loop's exit, or both.
    private mutating func arrive(at loop: Place, count: Int, _ pending: inout [Place]) {
        guard case .loop(let body, let minimum, let maximum, let next) = nodes[Int(loop.node)]
        else { return }
        if count >= minimum { pending.append(Place(node: Int32(next), frame: loop.frame)) }
        guard count < maximum ?? .max else { return }
        let counted = min(count, maximum ?? minimum)
        let frame = Frame(parent: loop.frame, node: loop.node, count: Int32(clamping: counted))
        pending.append(Place(node: Int32(body), frame: number(of: frame)))
    }
}

// MARK: members in any order

extension GrammarStates {
    private mutating func number(of progress: MemberProgress) -> Int32 {
        if let known = progressNumbers[progress] { return known }
        let number = Int32(progresses.count)
        progressNumbers[progress] = number
        progresses.append(progress)
        progressWordCount += progress.words.count
        return number
    }

    /// Queues the grammar positions that can follow an object's members so far: another member, the
    /// object's end, or both.
    private mutating func continueMembers(
        _ list: MemberList, in frame: Frame, isFirst: Bool, _ pending: inout [Place]
    ) {
        let progress = progresses[Int(frame.count)]
        if list.mayEnd(progress) {
            let next = isFirst ? list.empty : list.next
            pending.append(Place(node: Int32(next), frame: frame.parent))
        }
        guard list.mayContinue(progress) else { return }
        let member = isFirst ? list.first : list.later
        pending.append(Place(node: Int32(member), frame: number(of: frame)))
    }

    /// Queues the grammar node `next` if the members of the object in the innermost stack frame
    /// satisfy `gate`.
    private mutating func pass(
        _ gate: MemberGate, from place: Place, to next: Int, _ pending: inout [Place]
    ) {
        var frame = frames[Int(place.frame)]
        guard case .members(let list) = nodes[Int(frame.node)],
            let progress = list.passing(gate, progresses[Int(frame.count)])
        else { return }
        frame.count = number(of: progress)
        pending.append(Place(node: Int32(next), frame: number(of: frame)))
    }
}

// MARK: memory

extension GrammarStates {
    var isFull: Bool {
        transitions.count > Limits.grammarTransitionCount
            || placeCount > Limits.grammarTransitionCount || frames.count > Limits.grammarFrameCount
            || progressWordCount > Limits.grammarFrameCount
    }

    /// Frees memory by discarding all cached states of the grammar's automaton except `state`, and
    /// returns that state's new number.
    mutating func forget(except state: Int32) -> Int32 {
        let (old, oldFrames, oldProgresses) = (states[Int(state)], frames, progresses)
        (progresses, progressNumbers, progressWordCount) = ([], [:], 0)
        frames.removeSubrange(1...)
        frameNumbers = [:]
        (states, placeCount) = ([], 0)
        stateNumbers = [:]
        transitions = []
        begin()
        var places: [Place] = []
        for place in old.places {
            var chain: [Frame] = []
            var number = place.frame
            while number != 0 {
                chain.append(oldFrames[Int(number)])
                number = oldFrames[Int(number)].parent
            }
            for var frame in chain.reversed() {
                frame.parent = number
                if frame.count >= 0, case .members = nodes[Int(frame.node)] {
                    frame.count = self.number(of: oldProgresses[Int(frame.count)])
                }
                number = self.number(of: frame)
            }
            places.append(Place(node: place.node, frame: number))
        }
        places.sort { ($0.node, $0.frame) < ($1.node, $1.frame) }
        return self.number(of: State(places: places, isEnd: old.isEnd))
    }
}
