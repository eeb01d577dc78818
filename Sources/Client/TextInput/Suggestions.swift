/// Suggests a correction for a mistyped word: the closest word in `known`, or nil if
/// more than a third of that word would have to change.
public func nearest(to typed: String, among known: [String]) -> String? {
    let best = known.map { ($0, editDistance(typed, $0)) }.min { $0.1 < $1.1 }
    guard let (word, distance) = best, distance <= max(1, word.count / 3) else { return nil }
    return word
}

/// The Levenshtein distance between two words.
private func editDistance(_ left: String, _ right: String) -> Int {
    let right = Array(right)
    var row = Array(0...right.count)
    for (index, character) in left.enumerated() {
        var diagonal = row[0]
        row[0] = index + 1
        for column in right.indices {
            let replaced = diagonal + (character == right[column] ? 0 : 1)
            diagonal = row[column + 1]
            row[column + 1] = min(replaced, row[column] + 1, row[column + 1] + 1)
        }
    }
    return row[right.count]
}
