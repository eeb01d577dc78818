import Devices
import Glibc
import Platform
import Primitives

DebugBuild.warn()
let words = Array(CommandLine.arguments.dropFirst())
switch words.first {
case nil:
    KernelBench.run()
    SessionBench.run()
    TrustBench.run()
    AccountingBench.run()
    AllocationBench.run()
    try ServingBench.run()
case "kernels": KernelBench.run()
case "threads": KernelBench.compareThreads()
case "sessions": SessionBench.run()
case "devices" where words.count == 3:
    // Run as a device's helper process, like `bored devices --serve NUMBER`.
    exit(DeviceDescription.serve(number: Int(words[2]) ?? 0))
case "devices": try DeviceBench.run()
case "trust": TrustBench.run()
case "accounting": AccountingBench.run()
case "serving": try ServingBench.run()
case "abandon": try AbandonBench.run()
case "allocations": AllocationBench.run()
case "statements":
    guard let count = Int(words.dropFirst().first ?? "1000"), (1...500_000).contains(count) else {
        print("bored-bench statements [MEMBERS]")
        exit(64)
    }
    exit(try StatementBench.run(memberCount: count))
case "fuzz":
    let numbers = words.dropFirst().compactMap { UInt64($0) }
    exit(
        FuzzBench.run(
            caseCount: Int(numbers.first ?? 100_000), seed: numbers.dropFirst().first ?? 1))
case "worlds":
    let numbers = words.dropFirst().compactMap { UInt64($0) }
    guard numbers.count == 4, numbers[0] > 1, numbers[2] > 0 else {
        print("bored-bench worlds NODES FIRST-SEED SEEDS SECONDS")
        exit(64)
    }
    exit(
        WorldBench.run(
            nodeCount: Int(numbers[0]), seeds: numbers[1]...numbers[1] + numbers[2] - 1,
            roughFor: .seconds(Int(numbers[3]))))
case "rollout":
    guard let count = Int(words.dropFirst().first ?? "30"), (2...10_000).contains(count) else {
        print("bored-bench rollout [NODES]")
        exit(64)
    }
    WorldBench.rollout(nodeCount: count)
case "lab":
    let numbers = words.dropFirst().compactMap { Int($0) }.filter { $0 > 0 }
    guard numbers.count == 3 else {
        print("bored-bench lab STAGES PROMPT-MICROSECONDS DECODE-MICROSECONDS")
        exit(64)
    }
    LabPrediction.run(
        stageCount: numbers[0], promptMicroseconds: numbers[1], decodeMicroseconds: numbers[2])
default:
    print(
        "bored-bench [kernels | threads | sessions | allocations | serving | abandon | fuzz | "
            + "trust | accounting | devices | statements | worlds | rollout | lab]")
    exit(64)
}
