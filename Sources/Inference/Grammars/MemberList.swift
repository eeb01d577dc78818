import Primitives

/// A grammar node that matches an object's members in any order: each named member at most once,
/// and all required ones.
///
/// Spelling out the orders would take exponentially many nodes. Instead the names form one trie,
/// whose branches the matcher closes as it records the members that it has passed.
struct MemberList: Hashable, Sendable {
    /// An object member whose name the grammar knows: the bytes that start it, and the rule for the
    /// rest of it.
    struct Named {
        var key: [UInt8]
        var rest: Int
        var isRequired: Bool
    }

    /// The grammar rules for an object's first member, and for a separator and a further member.
    var first = GrammarProgram.end
    var later = GrammarProgram.end
    /// The grammar rule for what follows the key of each named member of an object, in key order.
    var rests: [Int] = []
    /// The grammar rule for an object member whose name the schema does not list, or nil if there
    /// can be none.
    var unlisted: Int?
    var required: [Bool] = []
    /// The state in which the matcher enters an object. Members that can have no value count as
    /// taken.
    var start = MemberProgress()
    var minimum = 0
    var maximum: Int?
    /// The grammar nodes that follow an object's last member, and an object without members.
    var next: Int
    var empty: Int

    /// Whether an object may end after the members in `progress`.
    func mayEnd(_ progress: MemberProgress) -> Bool {
        progress.missingCount == 0 && progress.count >= minimum
    }

    /// Whether an object may have another member after those in `progress`.
    func mayContinue(_ progress: MemberProgress) -> Bool {
        allowsUnlisted(progress) || rests.indices.contains { allows($0, progress) }
    }

    /// The matcher's record of an object's members after it passes `gate`, or nil if the gate is
    /// closed.
    func passing(_ gate: MemberGate, _ progress: MemberProgress) -> MemberProgress? {
        var next = progress
        switch gate {
        case .anyOf(let range): return range.contains { allows($0, progress) } ? progress : nil
        case .mayEnd: return mayEnd(progress) ? progress : nil
        case .mayContinue: return mayContinue(progress) ? progress : nil
        case .unlisted:
            guard allowsUnlisted(progress) else { return nil }
            next.earlyCount += 1
        case .named(let index):
            guard allows(index, progress) else { return nil }
            next.take(index)
            if required[index] { next.missingCount -= 1 }
        }
        if next.missingCount == 0 { next.earlyCount = 0 }
        next.count = min(progress.count + 1, maximum ?? minimum)
        return next
    }

    private func allows(_ index: Int, _ progress: MemberProgress) -> Bool {
        !progress.hasTaken(index) && (required[index] || hasSpareRoom(progress))
    }

    private func allowsUnlisted(_ progress: MemberProgress) -> Bool {
        unlisted != nil && hasSpareRoom(progress) && progress.earlyCount < Limits.earlyMemberCount
    }

    /// Whether an optional member leaves room for the required ones within `maxProperties`.
    private func hasSpareRoom(_ progress: MemberProgress) -> Bool {
        progress.count + progress.missingCount < maximum ?? .max
    }

    /// Whether some object matches this member list, given which grammar nodes can reach an end.
    func isPossible(_ lives: [Bool]) -> Bool {
        guard lives[next], max(minimum, start.missingCount) <= maximum ?? .max,
            rests.indices.allSatisfy({ !required[$0] || lives[rests[$0]] })
        else { return false }
        return minimum == 0 || unlisted.map { lives[$0] } == true
            || rests.count { lives[$0] } >= minimum
    }

    /// This member list without the members whose grammar rules can't reach an end.
    func pruned(_ lives: [Bool]) -> MemberList {
        var list = self
        for (index, rest) in rests.enumerated() where !lives[rest] { list.start.take(index) }
        list.unlisted = unlisted.flatMap { lives[$0] ? $0 : nil }
        return list
    }

    /// This member list with its grammar nodes renumbered.
    func moved(_ moved: (Int) -> Int) -> MemberList {
        var list = self
        (list.first, list.later) = (moved(first), moved(later))
        (list.next, list.empty) = (moved(next), moved(empty))
        (list.rests, list.unlisted) = (rests.map(moved), unlisted.map(moved))
        return list
    }
}

/// A grammar matcher's record of the members that an object has had so far.
struct MemberProgress: Hashable, Sendable {
    /// A bitmap of an object's named members that can't come any more.
    private(set) var words: [UInt64] = []
    /// The number of an object's members so far, capped once it no longer matters.
    var count = 0
    /// The number of an object's required members that have not come yet.
    var missingCount = 0
    /// The number of an object's members with unlisted names so far, or 0 once no required member
    /// is missing.
    var earlyCount = 0

    func hasTaken(_ index: Int) -> Bool {
        index / 64 < words.count && words[index / 64] >> UInt64(index % 64) & 1 == 1
    }

    mutating func take(_ index: Int) {
        words += repeatElement(0, count: max(0, index / 64 + 1 - words.count))
        words[index / 64] |= 1 << UInt64(index % 64)
    }
}

/// A condition in a grammar on the members that the enclosing object has had so far.
enum MemberGate: Hashable, Sendable {
    /// A grammar condition that holds if one of these named members of an object may come next.
    case anyOf(Range<Int>)
    /// A grammar condition that holds if this named member of an object may come next, and records
    /// it.
    case named(Int)
    /// A grammar condition that holds if an object member with an unlisted name may come next, and
    /// counts it.
    case unlisted
    case mayEnd
    case mayContinue
}

extension GrammarProgram {
    /// Adds grammar nodes that match the members of an object in any order.
    ///
    /// - Parameters:
    ///   - list: provides the rule for unlisted members, the bounds and the nodes that follow.
    ///   - hasCommas: whether commas separate the members.
    mutating func members(
        _ named: [MemberList.Named], _ list: MemberList, hasCommas: Bool
    ) -> Int {
        let named = named.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        var list = list
        list.rests = named.map(\.rest)
        list.required = named.map(\.isRequired)
        list.start.missingCount = named.count(where: \.isRequired)
        var ways = named.isEmpty ? [] : [keys(named[...], from: 0)]
        if let unlisted = list.unlisted { ways.append(add(.gate(.unlisted, next: unlisted))) }
        list.first = fork(ways)
        list.later = hasCommas ? byte(",", next: space(next: list.first)) : list.first
        return add(.members(list))
    }

    /// Adds grammar nodes that match a JSON object with the given members in any order.
    mutating func object(
        _ named: [MemberList.Named], unlisted: Int? = nil, minimum: Int = 0, maximum: Int? = nil,
        next: Int
    ) -> Int {
        let bracket = byte("}", next: next)
        let list = MemberList(
            unlisted: unlisted, minimum: minimum, maximum: maximum, next: space(next: bracket),
            empty: bracket)
        return byte("{", next: space(next: members(named, list, hasCommas: true)))
    }

    /// Builds the trie of an object's sorted keys from byte `depth` on. Each branch starts with a
    /// gate, so that decoding never begins a key that it can't finish.
    private mutating func keys(_ named: ArraySlice<MemberList.Named>, from depth: Int) -> Int {
        let (first, last) = (named[named.startIndex], named[named.endIndex - 1])
        guard named.count > 1 else {
            let key = literal(first.key[depth...], next: first.rest)
            return add(.gate(.named(named.startIndex), next: key))
        }
        let end = depth + zip(first.key[depth...], last.key[depth...]).prefix { $0 == $1 }.count
        var (ways, edges): ([Int], [Edge]) = ([], [])
        var rest = named
        while let key = rest.first?.key {
            let group = key.count == end ? rest.prefix(1) : rest.prefix { $0.key[end] == key[end] }
            if key.count == end {
                ways.append(keys(group, from: end))
            } else {
                edges.append(Edge(key[end]...key[end], keys(group, from: end + 1)))
            }
            rest = rest[group.endIndex...]
        }
        let branches = fork(ways + [add(.step(edges))])
        let common = literal(first.key[depth..<end], next: branches)
        return add(.gate(.anyOf(named.indices), next: common))
    }
}
