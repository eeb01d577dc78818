import JSON
import Testing

struct JSONTests {
    static func parse(_ text: String) throws(JSONError) -> JSONValue {
        try JSONValue(parsing: Array(text.utf8))
    }

    @Test func `values of every kind are read`() throws {
        let text =
            #" {"a": [1, -2.5, 1e3, true, false, null, "x\n\u00e9\ud83d\ude00\/"], "b": {}} "#
        let json = try Self.parse(text)
        let values = try #require(json["a"]?.array)
        #expect(values[0].integer == 1 && values[1].number == -2.5 && values[2].integer == 1_000)
        #expect(values[3].bool == true as Bool? && values[4].bool == false as Bool?)
        #expect(values[5] == .null && values[6].string == "x\né😀/")
        #expect(json["b"]?.object?.keys == [] && json["c"] == nil)
        #expect(try Self.parse("9223372036854775808").number == 0x1p63)
    }

    @Test func `equivalent names that differ in bytes are two members`() throws {
        let json = try Self.parse("{\"\u{E9}\": 1, \"e\u{301}\": 2}")
        #expect(json["\u{E9}"]?.integer == 1 && json["e\u{301}"]?.integer == 2)
    }

    @Test func `a document is read in every form that editors save it in`() throws {
        let text = #"{"a": "é😀", "b": 7.0}"#
        func units(_ isHighFirst: Bool) -> [UInt8] {
            text.utf16.flatMap { unit in
                let bytes = [UInt8(unit >> 8), UInt8(unit & 255)]
                return isHighFirst ? bytes : bytes.reversed()
            }
        }
        for bytes in [
            Array(text.utf8), [0xEF, 0xBB, 0xBF] + Array(text.utf8), units(true), units(false),
            [0xFE, 0xFF] + units(true), [0xFF, 0xFE] + units(false),
        ] {
            let json = try JSONValue(parsing: bytes)
            #expect(json["a"]?.string == "é😀" && json["b"]?.integer == 7)
        }
        #expect(throws: JSONError.self) { try JSONValue(parsing: [0xFF, 0xFE, 0x31]) }
    }

    /// Python writes these three words for non-finite numbers.
    @Test func `numbers that are none are read, and are in no range`() throws {
        let json = try Self.parse("[NaN, Infinity, -Infinity]")
        let numbers = try #require(json.array)
        #expect(numbers[0].number?.isNaN == true && numbers[0].integer == nil)
        #expect(numbers[1].number == .infinity && numbers[2].number == -.infinity)
    }

    @Test(arguments: [
        "", " ", "{", "[1,]", "{\"a\":1,}", "{\"a\" 1}", "{a:1}", "tru", "01", "1.", "-", "1e",
        "\"\\x\"", "\"\\u12g4\"", "\"\\ud800\"", "\"\\ud800\\u0041\"", "\"a\nb\"", "\"abc", "1 2",
        "[1}", "1e999", "nan", "-I", "Inf", "+1",
    ])
    func `broken text is refused with its place`(text: String) throws {
        let error = try #require(throws: JSONError.self) { try Self.parse(text) }
        #expect((0...text.utf8.count).contains(error.offset) && !error.expected.isEmpty)
    }

    @Test func `of a name that comes twice the last value counts, as in Python`() throws {
        let json = try Self.parse(#"{"a": 1, "b": 2, "a": {"c": 3, "c": 4}}"#)
        #expect(JSONText.of(json) == #"{"a":{"c":4},"b":2}"#)
    }

    /// Python clients split streams with `str.splitlines`, which recognizes three more line breaks.
    @Test func `an object on one line has no line end of Unicode`() {
        var line = JSONLine()
        line.add("text", "a\u{2028}b\u{2029}c\u{85}d\n")
        line.add("texts", ["\u{2028}"])
        #expect(line.text == #"{"text":"a\u2028b\u2029c\u0085d\n","texts":["\u2028"]}"#)
        #expect(JSONText.quoted("a\u{2028}b") == "\"a\u{2028}b\"")
    }

    @Test func `bytes that are no UTF-8 and nesting without end are refused`() {
        let bytes: [UInt8] = [0x22, 0xC3, 0x28, 0x22]
        #expect(throws: JSONError.self) { try JSONValue(parsing: bytes) }
        for open in ["[", "{\"a\":"] {
            let text = String(repeating: open, count: 200_000)
            #expect(throws: JSONError.self) { try Self.parse(text) }
        }
    }
}
