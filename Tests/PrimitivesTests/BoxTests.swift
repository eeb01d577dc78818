import Primitives
import Testing

struct BoxTests {
    @Test func `an indirect property keeps its value semantics in one word`() {
        struct Settings { @Indirect var key = Bytes32.zero }
        let original = Settings()
        var copy = original
        copy.key.first = 1
        #expect(original.key == .zero && copy.key.first == 1)
        #expect(MemoryLayout<Settings>.size == MemoryLayout<Int>.size)
    }

    @Test func `a box changes its value in place, and destroys it at the end`() {
        final class Object {}
        weak var observed: Object?
        do {
            var box = UniqueBox([Object]())
            box.value.append(Object())
            observed = box.value[0]
            let isKept = observed === box.value[0]
            #expect(isKept)
        }
        #expect(observed == nil)
    }
}
