import Devices
import Foundation
import Platform
import Primitives
import Tensors
import TestFigures
import TestModels
import TestProcesses
import Testing

/// Checks that an OpenCL device's results are bit-identical to the CPU's, even if the device fails.
@Suite(.serialized, .device) struct DeviceTests: DeviceSuite {
    @Test func `products of every format and shape equal those of the scalar reference`() throws {
        let device = try start()
        let shapes = [(1, 256, 1), (33, 512, 8), (95, 1_024, 9), (64, 256, 300), (4_200, 1_024, 2)]
        for format in WeightFormat.allCases {
            for (outputCount, inputCount, rowCount) in shapes {
                let matrix = PanelMatrix.random(
                    format, outputCount: outputCount, inputCount: inputCount)
                let isSame =
                    product(matrix, rowCount: rowCount, on: device)
                    == product(matrix, rowCount: rowCount, on: nil)
                #expect(isSame, "\(format), \(outputCount) outputs")
            }
        }
        #expect(device.productCount == WeightFormat.allCases.count * shapes.count)
    }

    @Test
    func `weights beyond its memory stay with the processor, and those that are gone make room`()
        throws
    {
        let device = try start(byteLimit: 120_000)
        var matrices = (0..<3).map {
            PanelMatrix.random(.float16, outputCount: 94 + $0, inputCount: 256)
        }
        for matrix in matrices { #expect(product(matrix, on: device) == product(matrix, on: nil)) }
        #expect(device.productCount == 2 && device.byteCount == 2 * 96 * 256 * 2)
        matrices.removeFirst(2)
        device.sweep()
        #expect(device.byteCount == 0)
        #expect(
            product(matrices[0], on: device) == product(matrices[0], on: nil)
                && device.productCount == 3)
    }

    @Test(arguments: [SIGKILL, SIGSTOP])
    func `a device that crashes or hangs costs no result, and is started again`(signal: Int32)
        throws
    {
        let device = try start()
        let matrix = PanelMatrix.random(.q4K, outputCount: 64, inputCount: 256)
        let expected = product(matrix, on: device)
        kill(try #require(device.processID), signal)
        #expect(product(matrix, on: device) == expected && device.productCount == 1)
        try eventually(within: .seconds(60)) {
            #expect(product(matrix, on: device) == expected)
            return device.productCount != 1
        }
        #expect(device.productCount == 2)
    }

    /// Only PoCL can be told to flush subnormal numbers.
    @Test(
        .slow(
            requiring: firstDevice?.isGraphicsCard == false,
            "needs PoCL as the first OpenCL device: OCL_ICD_VENDORS=pocl.icd make test"))
    func `a device that takes very small numbers for zero is not used`() throws {
        let mesh = try ProcessMesh(named: "flush")
        let words = [
            "POCL_EXTRA_BUILD_FLAGS=-cl-denorms-are-zero", mesh.program, "prompt", "Hi", "--alone",
            "--device", "0", "--data", mesh.clientData,
        ]
        let run = try TestProcess.run("/usr/bin/env", words)
        #expect(
            run.code == 0 && run.output.contains("is not used: it is not bit-identical"),
            "\(run.output)")
    }

    @Test func `a node with a device and one without write the text of one machine`() throws {
        let mesh = try ProcessMesh(named: "device")
        try mesh.start(0, ["--layers", "3"])
        try mesh.start(
            1, peer: try mesh.address(0),
            ["--layers", "3", "--device", "0", "--device-memory", "600K"])
        try mesh.waitForLayers(1)
        #expect(mesh.log(1).contains("layers run on"))
        let answer = try mesh.prompt(
            "What is a mesh?", through: try mesh.address(0), ["--seed", "7"])
        #expect(answer.code == 0, "\(answer.output)")
        #expect(
            answer.field("ids")
                == (try mesh.prompt("What is a mesh?", ["--seed", "7"])).field("ids"))
    }

    @Test(.reference)
    func `every family of the reference models has the same logits on a device`() throws {
        let folder = ReferenceModels.folder
        let files = try ReferenceModels.ggufFiles().filter { $0.hasPrefix("random/") }
        try #require(!files.isEmpty)
        let mesh = try ProcessMesh(named: "families")
        for file in files {
            let words = [
                "model", "logits", "\(folder)/\(file)", "--tokens", "1,5,9,2,7,3,8,4,6", "--data",
                mesh.clientData,
            ]
            let (plain, beside) = (try mesh.run(words), try mesh.run(words + ["--device", "0"]))
            let lines = beside.output.split(separator: "\n").filter {
                !$0.hasPrefix("(layers run on")
            }
            let isSame = lines == plain.output.split(separator: "\n")
            #expect(
                plain.code == 0 && isSame && beside.output.count > plain.output.count, "\(file)")
        }
    }
}
