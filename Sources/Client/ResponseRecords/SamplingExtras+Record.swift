import JSON
import Transformers

/// The fields that the second format of records adds. A zero switches a setting off.
extension SamplingExtras {
    func write(to line: inout JSONLine) {
        for (name, count) in [
            ("penalty_window", penaltyWindow), ("min_tokens", minimumTokenCount),
            ("dry_allowed_length", dry?.allowedLength), ("dry_window", dry?.window),
        ] { line.add(name, count ?? 0) }
        for (name, number) in [
            ("xtc_probability", xtc?.probability), ("xtc_threshold", xtc?.threshold),
            ("dry_multiplier", dry?.multiplier), ("dry_base", dry?.base),
        ] { line.add(name, raw: ResponseRecord.text(number ?? 0)) }
        line.add("dry_breakers", dry?.breakers ?? [])
    }

    init(_ fields: inout RecordFields) throws(RecordError) {
        self.init()
        func number(_ name: String) throws(RecordError) -> Float {
            try fields.read(name) { $0.number.map(Float.init) }
        }
        let xtc = XTC(
            probability: try number("xtc_probability"), threshold: try number("xtc_threshold"))
        var dry = DRYPenalty(multiplier: try number("dry_multiplier"))
        dry.base = try number("dry_base")
        dry.allowedLength = try fields.count("dry_allowed_length")
        dry.window = try fields.count("dry_window")
        dry.breakers = try fields.list("dry_breakers") { $0.string }
        let window = try fields.count("penalty_window")
        penaltyWindow = window > 0 ? window : nil
        minimumTokenCount = try fields.count("min_tokens")
        (self.xtc, self.dry) = (xtc.probability == 0 ? nil : xtc, dry.multiplier == 0 ? nil : dry)
        do { try validate() } catch {
            throw RecordError(description: "a sampling setting is out of range")
        }
    }
}
