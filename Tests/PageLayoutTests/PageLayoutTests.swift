import PageLayout
import Testing

/// A phrase at a position. Letters are about 6 points wide, spaces 3, and lines 12 high.
private typealias Drawn = (x: Double, y: Double, text: String)

private func word(_ text: some StringProtocol, _ box: [Double]) -> String {
    let attributes = zip(["xMin", "yMin", "xMax", "yMax"], box).map { " \($0)=\"\($1)\"" }
    return "<word\(attributes.joined())>\(text)</word>\n"
}

/// Returns a page as `pdftotext -bbox` lists it. `turn` maps each word's box.
private func page(
    _ phrases: [Drawn], isMonospaced: Bool = false, turn: ([Double]) -> [Double] = { $0 }
) -> String {
    var page = "<page width=\"600\" height=\"800\">\n"
    for (start, y, phrase) in phrases {
        var x = start
        for text in phrase.split(separator: " ", omittingEmptySubsequences: false) {
            let width = text.reduce(0.0) { $0 + (isMonospaced || !"ilt.,".contains($1) ? 6 : 3.5) }
            if !text.isEmpty { page += word(text, turn([x, y, x + width, y + 12])) }
            x += width + (isMonospaced ? 6 : 3)
        }
    }
    return page + "</page>\n"
}

private func text(_ listing: String) -> String {
    var document = DocumentText()
    document.append(Array(listing.utf8)[...])
    return String(decoding: document.text, as: UTF8.self)
}

/// Rows whose cells are separated by bars, in columns 100 points apart.
private func grid(_ rows: [String], top: Double = 0) -> [Drawn] {
    rows.enumerated().flatMap { row, cells in
        cells.split(separator: "|", omittingEmptySubsequences: false).enumerated().map {
            (100 * Double($0), top + 18 * Double(row), String($1))
        }
    }
}

private let statement = grid(["Item|Paid in|Paid out", "Wages|900.00|", "The rent||500.00"])
private let statementText = """
    | Item | Paid in | Paid out |
    | Wages | 900.00 | |
    | The rent | | 500.00 |

    """

struct PageLayoutTests {
    @Test func `a table keeps its empty cells`() {
        #expect(text(page(statement)) == statementText + "\u{C}")
    }

    @Test func `a lowered digit does not join the number before it`() {
        let words = [word("101", [0, 0, 18, 12]), word("2", [18, 5, 22, 14])]
        #expect(text("<page>\(words.joined())</page>") == "101_2\n\u{C}")
    }

    @Test func `the ligatures of TeX's bitmap fonts become letters`() {
        #expect(text(page([(0, 0, "In\u{1D}uence o\u{1E}ce")])) == "Influence office\n\u{C}")
    }

    @Test func `an amount in the first row is not taken for the header of the next column`() {
        let rows = grid(["Wages|900.00|", "Rent||500.00", "Water||20.00"])
        #expect(text(page(rows)).hasPrefix("| Wages | 900.00 | |\n| Rent | | 500.00 |\n"))
    }

    @Test(arguments: [1, 2]) func `a table keeps its columns on the next page`(rowCount: Int) {
        let first = grid(["Day|Item|Paid in|Paid out", "1|Wages|900.00|", "2|Rent||500.00"])
        let second = grid(Array(repeating: "3|Water||20.00", count: rowCount))
        let rows = String(repeating: "| 3 | Water | | 20.00 |\n", count: rowCount)
        #expect(text(page(first) + page(second)).hasSuffix("\u{C}\(rows)\u{C}"))
    }

    @Test func `a centered header belongs to the cells that it doesn't overlap`() {
        let rows: [Drawn] = [
            (60, 0, "Item"), (240, 0, "Sum"), (0, 18, "Tea"), (324, 18, "3"), (0, 36, "Milk"),
            (318, 36, "14"),
        ]
        #expect(text(page(rows)) == "| Item | Sum |\n| Tea | 3 |\n| Milk | 14 |\n\u{C}")
    }

    @Test func `a wrapped cell stays in its row, and a bar in it is escaped`() {
        let rows =
            grid(["Name|Use", "Pipe|joins two"]) + [(100, 30, "like a|b")]
            + grid(["Tee|copies"], top: 48)
        #expect(text(page(rows)).contains("| Pipe | joins two like a\\|b |\n| Tee | copies |\n"))
    }

    @Test func `columns of prose are read one after the other, and may contain a table`() {
        let lines = (0..<20).map { "line \($0) of the text" }
        func column(_ x: Double) -> [Drawn] { lines.enumerated().map { (x, 14 * Double($0), $1) } }
        let table = statement.map { ($0.x, $0.y + 300, $0.text) }
        let prose = lines.joined(separator: "\n") + "\n"
        #expect(
            text(page(column(0) + table + column(300)))
                == "\(prose)\n\(statementText)\n\(prose)\u{C}")
    }

    @Test(arguments: [["•", "•"], ["1.", "2."], ["[9]", "[10]"], ["(a)", "(b)"]])
    func `a list is no table`(markers: [String]) {
        let items: [Drawn] = [
            (0, 0, markers[0]), (32, 0, "Hot tea"), (0, 14, markers[1]), (32, 14, "Milk"),
        ]
        #expect(text(page(items)) == "\(markers[0]) Hot tea\n\(markers[1]) Milk\n\u{C}")
    }

    @Test func `code keeps its spaces`() {
        let code = ["if ready {", "    go()    // now", "    stop()  // later", "}"]
        let drawn = code.enumerated().map { (50.0, 14 * Double($0), $1) }
        #expect(text(page(drawn, isMonospaced: true)) == code.joined(separator: "\n") + "\n\u{C}")
    }

    @Test func `the dots of a table of contents are dropped, and an ellipsis is not`() {
        let drawn: [Drawn] = [
            (0, 0, "Title . . . . . . . . . . 7"), (0, 100, "Wait . . . until then"),
        ]
        #expect(
            text(page(drawn)).split(separator: "\n").prefix(2) == [
                "| Title | 7 |", "Wait . . . until then",
            ])
    }

    @Test(arguments: [
        ("the win\u{2010}", "ter", "the winter"), ("the win\u{AD}", "ter", "the winter"),
        ("a well-", "known", "a well-\nknown"),
        ("an e\u{2010}mail is well\u{2010}", "known", "an e\u{2010}mail is well\u{2010}\nknown"),
    ])
    func `only a hyphen that belongs to no word is removed`(
        first: String, second: String, expected: String
    ) {
        #expect(text(page([(0, 0, first), (0, 14, second)])) == expected + "\n\u{C}")
    }

    /// Each pair is a line from left to right, as FriBidi lays it out, and in reading order.
    @Test(arguments: [
        (
            ".בוט םלוע םולש",
            "שלום עולם טוב."
        ),
        (
            "רבעוי (םילקש 1,250.50) םולשתה",
            "התשלום (1,250.50 שקלים) יועבר"
        ),
        (
            "הובג (ךרעב) םוכסה",
            "הסכום (בערך) גבוה"
        ),
        (
            "דבלב Linux 6.1-ב 25% איה תוחוקלה לכל החנהה",
            "ההנחה לכל הלקוחות היא 25% ב-Linux 6.1 בלבד"
        ),
        (
            "%25 مصخب 03-05-2024 موي يف etc/hosts/ فلملا حتف",
            "فتح الملف /etc/hosts في يوم 2024-05-03 بخصم 25%"
        ),
        (
            "The sign said םלוע 12 םולש, twice.",
            "The sign said שלום 12 עולם, twice."
        ),
        // The two letters of the lam-alef ligature come in reading order.
        (
            "دحلأا موي لا",
            "لا يوم الأحد"
        ),
    ])
    func `a line in any direction comes in reading order`(seen: String, expected: String) {
        #expect(text(page([(0, 0, seen)])) == expected + "\n\u{C}")
    }

    @Test(arguments: [90, 180, 270]) func `a turned page reads like an upright one`(angle: Int) {
        let drawn: [Drawn] =
            [(0, -40, "This is the statement of your account for the month of May")] + statement
        let turned = page(drawn) { box in
            (0..<angle / 90).reduce(box) { box, _ in [800 - box[3], box[0], 800 - box[1], box[2]] }
        }
        #expect(text(turned) == text(page(drawn)))
    }

    @Test func `the listing may arrive in any pieces, and every page ends with a form feed`() {
        let listing =
            "<title>A &lt;word&gt;</title>" + page([]) + page([(0, 0, "é&amp;lt;\u{C}&lt;")])
        var document = DocumentText()
        for byte in listing.utf8 { document.append([byte]) }
        #expect(String(decoding: document.text, as: UTF8.self) == "\u{C}é&lt; <\n\u{C}")
    }

    @Test func `no word is lost or repeated, whatever the boxes`() {
        var state: UInt64 = 1
        func random(_ count: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % count
        }
        for round in 0..<60 {
            var (listing, x, y) = ("<page>", 0.0, 0.0)
            for number in 0..<60 {
                if random(4) == 0 { (x, y) = (0, y + Double(random(5) - 1) * 7) }
                x += [0, 3, 3, 9, 40, -20][random(6)]
                var box = [x, y, x + Double(6 * random(5)), y + 12]
                x = box[2]
                if random(40) == 0 { box[random(4)] = [0, .nan, .infinity, -1e300][random(4)] }
                listing += word("\(round % 2 == 0 ? "w" : "א")\(number)z", box)
            }
            let numbers = text(listing + "</page>").split { !$0.isNumber }.compactMap { Int($0) }
            #expect(numbers.sorted() == Array(0..<60), "\(listing)")
        }
    }
}
