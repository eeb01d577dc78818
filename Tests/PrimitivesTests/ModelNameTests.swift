import Primitives
import Testing

struct ModelNameTests {
    private let names = ["Qwen3-8B", "My Model", "notes:latest", "tiny", "Tiny", "été"]

    @Test(arguments: [
        ("Qwen3-8B", "Qwen3-8B"), ("qwen3-8b", "Qwen3-8B"), ("  QWEN3-8b\t", "Qwen3-8B"),
        ("my model", "My Model"), ("notes", "notes:latest"), ("NOTES", "notes:latest"),
        ("qwen3-8b:latest", "Qwen3-8B"), ("ÉTÉ", "été"), ("e\u{301}te\u{301}", "été"),
    ])
    func `a model is found whatever the letter case, the blanks around it and the usual tag`(
        typed: String, name: String
    ) {
        #expect(ModelName.find(typed, among: names) == name)
    }

    @Test func `of models that differ in letter case alone, the one that was typed wins`() {
        #expect(ModelName.find("tiny", among: names) == "tiny")
        #expect(ModelName.find(" Tiny ", among: names) == "Tiny")
        // The name is ambiguous, so the caller has to choose.
        #expect(ModelName.find("TINY", among: names) { $0 } == ["tiny", "Tiny"])
    }

    @Test func `a name with something else in it is another one`() {
        for typed in ["Qwen3", "My  Model", "notes:new", "", "tiny1", ":latest"] {
            #expect(ModelName.find(typed, among: names) == nil, "\(typed)")
        }
    }
}
