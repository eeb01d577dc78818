import Primitives
import Simulation

/// The simulator's side of Scripts/measure/measure-fleet.py, whose model and requests it mirrors.
enum LabPrediction {
    /// Prints the tokens per second of twelve nodes, and their bytes per token.
    static func run(stageCount: Int, promptMicroseconds: Int, decodeMicroseconds: Int) {
        var model = DaySettings.Model(
            ModelSize("wide", layers: [(16, 27)], endsMegabytes: 4), hiddenSize: 4_096,
            shareCount: stageCount)
        // An embedding is sent once per request: that of each letter, and of each response token.
        (model.cacheByteCount, model.embeddingByteCount) = (256, 8_192 * (26 + 20) / 120)
        var day = DaySettings(carCount: 12, seed: 1, model: model)
        (day.isLab, day.chatLoad, day.liarsPerMillion) = (true, 0, 0)
        (day.promptTokenCounts, day.responseTokenCounts) = (50..<150, 10..<30)
        (day.warmUp, day.length) = (.minutes(5), .minutes(10))
        day.tokenMicroseconds = promptMicroseconds..<promptMicroseconds + 1
        day.passTokenCount = Double(decodeMicroseconds) / Double(promptMicroseconds)
        let report = FleetDay(day).run()
        let tokenCount = report.total[.delivered]
        print(tokenCount / day.length.seconds, Double(report.byteCounts.reduce(0, +)) / tokenCount)
    }
}
