/// A rectangle on a page, in points from the top left corner.
struct Box {
    var left, top, right, bottom: Double

    var width: Double { right - left }
    var height: Double { bottom - top }
    var center: Double { (left + right) / 2 }
    var middle: Double { (top + bottom) / 2 }

    /// The space between two lines. Their fonts' boxes may differ, so the taller one counts.
    func distance(below other: Box) -> Double { middle - other.middle - max(height, other.height) }

    func covers(_ gutter: Gutter) -> Bool { left < gutter.left && right > gutter.right }

    /// Whether both have the same left edge, right edge or center.
    func isAligned(with other: Box) -> Bool {
        left.isAt(other.left) || right.isAt(other.right) || center.isAt(other.center)
    }
}

/// An empty strip between two words, cells or columns.
struct Gutter {
    let left, right: Double
    /// The right edge of what follows it, if that is known.
    var end = Double.infinity

    var width: Double { right - left }

    static func between(_ boxes: [Box]) -> [Gutter] {
        zip(boxes, boxes.dropFirst()).map { Gutter(left: $0.right, right: $1.left, end: $1.right) }
    }

    func contains(_ other: Gutter) -> Bool { left <= other.left && right >= other.right }
    func overlaps(_ other: Gutter) -> Bool { left < other.right && right > other.left }
}

extension Double {
    /// Whether two positions are the same. Browsers round them to pixels of 0.75 points.
    func isAt(_ other: Double) -> Bool { abs(self - other) < 0.4 }
}
