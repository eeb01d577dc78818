import Diagnosing
import HTTP
import JSON
import MeshSession
import Platform
import Primitives
import Store
import Tensors

/// `bored doctor`: diagnoses problems on this machine and suggests fixes.
enum DoctorCommand: Command {
    static let specification = CommandSpecification(
        "doctor", "diagnose problems on this computer and suggest fixes",
        options: [
            .peers, .swarm, .data,
            .init(
                .wait, .value("SECONDS"), "how long to wait for a first response", standard: "5"),
        ] + OptionSpecification.policy + [.config, .json],
        notes: [
            "Checks the data directory, disk, clock, power, load, network, models, gateway and",
            "local node, including the installed service. The output contains no names, addresses,",
            "keys or paths, so it is safe to share. Every stored model is read and hashed.",
            "exit codes: 0 no problems, 1 problems found, 2 no node responded.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let checkup = try Checkup(settings, hashesModels: true)
        let naming = Naming(hidingNamesIn: checkup.sight.fleet)
        var diagnosis = Diagnosis(of: checkup.computer, seeing: checkup.sight, naming: naming)
        if settings.isGuest, let served = LocalServer().mesh()?.findings {
            diagnosis.adopt(served.compactMap(\.withoutNames))
        }
        let findings = diagnosis.findings.filter { $0.subject != .next } + [gateway] + environment
        Console.out(settings.wantsJSON ? json(findings) : text(findings))
        let legend = naming.legend(for: findings.map { $0.title + $0.text }.joined())
        if !legend.isEmpty, !settings.wantsJSON, Console.isScreen {
            let names = TerminalText.shown(legend.joined(separator: ", "))
            Console.note("(The report has no names, so that you can share it: \(names).)")
        }
        return diagnosis.isUnanswered ? 2 : diagnosis.faults.isEmpty ? 0 : 1
    }

    /// Says what is listening at the API server's address.
    private static var gateway: Finding {
        let answer = HTTPProbe.get("/health", at: LocalServer().address, patience: .seconds(1))
        guard let answer else {
            return Finding(
                .gateway, .hint, "No response on the default port.",
                Installation.isPresent
                    ? "Check systemctl status bored-serve."
                    : "For API clients and the web UI, start it with bored serve.")
        }
        return answer.contains(#""status":"ok""#)
            ? Finding(.gateway, .good, "Serving API clients and browsers.")
            : Finding(
                .gateway, .hint, "Another program is using the default port.",
                "Use another port: bored serve --listen 127.0.0.1:7778")
    }

    /// Lists the options that are set through environment variables, typically by a service manager
    /// or a container.
    private static var environment: [Finding] {
        let names = Set(Program.specifications.flatMap(\.options).map(\.environmentName)).sorted()
            .filter { environmentValue($0)?.isEmpty == false }
        return names.isEmpty
            ? [] : [Finding(.environment, .hint, "Sets \(names.joined(separator: ", ")).")]
    }

    private static var system: String {
        let memory = size(MachineMemory.byteCount)
        return "bored \(Program.version) on \(MachineDescription.text), \(KernelLevel.detected), "
            + "\(counted(MachineCPUs.count, "CPU")), \(memory) of memory"
    }

    static func text(_ findings: [Finding]) -> String {
        let marks: [Finding.Outcome: String] = [.good: "ok", .hint: "hint", .fault: "FAULT"]
        let width = Terminal.columnCount() ?? .max
        var lines = TextLines.wrap(system, width: width) + [""]
        for (line, finding) in zip(
            columns(findings.map { [marks[$0.outcome] ?? "", $0.title, $0.sentence] }), findings)
        {
            lines.append(line)
            guard !finding.remedy.isEmpty else { continue }
            lines += TextLines.wrap("       " + finding.remedy, width: width)
        }
        let count = findings.count(where: \.isFault)
        let sum = count == 1 ? "1 problem found." : "\(count) problems found."
        lines += ["", count == 0 ? "No problems found." : sum]
        return lines.joined(separator: "\n") + "\n"
    }

    static func json(_ findings: [Finding]) -> String {
        var line = JSONLine()
        line.add("system", system)
        line.add("faultCount", findings.count(where: \.isFault))
        line.add(
            "findings",
            findings.map(\.json))
        return line.text + "\n"
    }
}

extension Finding {
    /// What a report without names can keep of a finding that has them.
    fileprivate var withoutNames: Finding? {
        guard name != nil || subject == .access || subject == .pending else { return self }
        return isFault ? Finding(subject, .fault, "Has a problem.", "Run bored status.") : nil
    }
}
