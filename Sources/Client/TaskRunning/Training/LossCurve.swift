import Primitives
import Training

/// A training run's losses, as an SVG picture and as a CSV table.
public struct LossCurve {
    /// The most points of the training loss in a picture. Longer runs are averaged.
    public static let pointCount = 200
    private static let plot = (left: 60.0, top: 40.0, width: 630.0, height: 310.0)

    private let history: LossHistory
    private let training: [LossHistory.Point]
    /// The distance between two grid lines of each axis, and the value at its end.
    private let steps: (tick: Double, end: Double)
    private let losses: (tick: Double, end: Double)

    init(_ history: LossHistory, stepCount: Int) {
        self.history = history
        training = history.smoothed(to: Self.pointCount)
        steps = (max(1, Self.tick(for: Double(stepCount))), Double(stepCount))
        let highest = max(0.01, Double((training + history.heldOut).map(\.loss).max() ?? 1))
        let tick = Self.tick(for: highest)
        losses = (tick, (highest / tick).rounded(.up) * tick)
    }

    /// The smallest of 1, 2 and 5 times a power of ten that needs at most six grid lines.
    private static func tick(for range: Double) -> Double {
        var power = 0.001
        while power * 30 < range { power *= 10 }
        return [1, 2, 5].map { $0 * power }.first { $0 * 6 >= range } ?? 10 * power
    }

    private func x(_ step: Double) -> String {
        decimal(Self.plot.left + Self.plot.width * step / steps.end, 1)
    }

    private func y(_ loss: Double) -> String {
        decimal(Self.plot.top + Self.plot.height * (1 - loss / losses.end), 1)
    }

    var svg: String {
        let (blue, orange) = ("#5b62d6", "#d9730d")
        var lines = [
            #"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 720 400" role="img" "#
                + ##"font-family="sans-serif" font-size="13" fill="#444">"##,
            "<title>Loss per token, by step</title>",
            #"<rect width="720" height="400" fill="white"/>"#,
            #"<text x="60" y="24">Loss per token</text>"#,
            #"<text x="600" y="24" text-anchor="end" fill="\#(blue)">training</text>"#,
            #"<text x="690" y="24" text-anchor="end" fill="\#(orange)">held-out</text>"#,
            #"<text x="375" y="390" text-anchor="middle">Step</text>"#,
        ]
        let digits = losses.tick >= 1 ? 0 : losses.tick >= 0.099 ? 1 : 3
        for loss in stride(from: 0, through: losses.end * 1.001, by: losses.tick) {
            lines.append(##"<path d="M\##(x(0)) \##(y(loss))H\##(x(steps.end))" stroke="#ddd"/>"##)
            lines.append(
                #"<text x="52" y="\#(y(loss))" dy="4" text-anchor="end">"#
                    + "\(decimal(loss, digits))</text>")
        }
        for step in stride(from: 0, through: steps.end, by: steps.tick) {
            lines.append(
                #"<text x="\#(x(step))" y="370" text-anchor="middle">\#(decimal(step, 0))</text>"#)
        }
        for (points, color) in [(training, blue), (history.heldOut, orange)] {
            let path = points.map { "\(x(Double($0.step))),\(y(Double($0.loss)))" }
            lines.append(
                #"<polyline fill="none" stroke="\#(color)" stroke-width="1.5" "#
                    + #"points="\#(path.joined(separator: " "))"/>"#)
        }
        lines += history.heldOut.map {
            #"<circle cx="\#(x(Double($0.step)))" cy="\#(y(Double($0.loss)))" r="3" "#
                + #"fill="\#(orange)"/>"#
        }
        return (lines + ["</svg>\n"]).joined(separator: "\n")
    }

    var csv: String {
        var heldOut = history.heldOut[...]
        var text = "step,training_loss,held_out_loss\n"
        if heldOut.first?.step == 0 { text += "0,,\(heldOut.removeFirst().loss)\n" }
        for point in history.training {
            let other = heldOut.first?.step == point.step ? "\(heldOut.removeFirst().loss)" : ""
            text += "\(point.step),\(point.loss),\(other)\n"
        }
        return text
    }
}
