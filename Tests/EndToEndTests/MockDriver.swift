import Foundation
import Platform
import Primitives
import TestProcesses
import Testing

/// A faulty OpenCL driver for tests: a replacement for libOpenCL that forwards every call to the
/// real library, except where a test's C code intervenes.
final class MockDriver {
    /// The C parameters of the OpenCL functions that a test can intercept.
    private static let parameters = [
        "GetPlatformIDs": "cl_uint limit, cl_platform_id *list, cl_uint *count",
        "GetDeviceIDs":
            "cl_platform_id p, cl_device_type t, cl_uint limit, cl_device_id *list, cl_uint *count",
        "GetDeviceInfo": "cl_device_id d, cl_device_info what, size_t size, void *value, size_t *z",
        "CreateProgramWithSource":
            "cl_context c, cl_uint count, const char **texts, const size_t *sizes, cl_int *status",
        "BuildProgram":
            "cl_program p, cl_uint n, const cl_device_id *d, const char *options, hook f, void *u",
        "CreateKernel": "cl_program p, const char *name, cl_int *status",
        "CreateBuffer": "cl_context c, cl_mem_flags f, size_t size, void *host, cl_int *status",
        "Finish": "cl_command_queue q",
    ]

    private let place: TemporaryDirectory
    /// A script that runs `bored` with the mock driver.
    var program: String { place.path + "/bored" }

    /// Builds the mock driver.
    ///
    /// - Parameters:
    ///   - hooks: C statements by function name, without `cl`. They run before the call is
    ///     forwarded, and may return in its place. `FORWARD` is the forwarded call.
    ///   - onLoad: C statements that run when the library is loaded.
    init(_ hooks: [String: String] = [:], onLoad: String = "") throws {
        place = try TemporaryDirectory(prefix: "bored-driver")
        var source = """
            #define CL_TARGET_OPENCL_VERSION 120
            #include <CL/cl.h>
            #include <dlfcn.h>
            #include <signal.h>
            #include <stdio.h>
            #include <stdlib.h>
            #include <string.h>
            #include <sys/prctl.h>
            #include <unistd.h>
            #define HANG sleep(100)
            #define CRASH _exit(139)
            #define ANSWER(property, type, x) if (what == property) return *(type *)value = x, 0;
            typedef void (*hook)(cl_program, void *);
            __attribute__((constructor)) static void load(void) { \(onLoad); }

            """
        for (name, hook) in hooks {
            let list = try #require(Self.parameters[name])
            let arguments = list.split(separator: ",").compactMap {
                $0.split { " *".contains($0) }.last
            }
            let result =
                ["CreateProgramWithSource": "program", "CreateKernel": "kernel"][name]
                ?? (name == "CreateBuffer" ? "mem" : "int")
            source += """
                #define FORWARD ((__typeof__(cl\(name)) *)dlsym(RTLD_NEXT, "cl\(name)")) \\
                    (\(arguments.joined(separator: ", ")))
                cl_\(result) cl\(name)(\(list)) { \(hook); return FORWARD; }
                #undef FORWARD

                """
        }
        try source.write(toFile: place.path + "/mock.c", atomically: true, encoding: .utf8)
        // The mock has the real library's name, so it links to a renamed copy of that library.
        let build = """
            cd "$0" && sed 's/libOpenCL.so.1/libRealCL.so.1/g' \
            "$(clang -print-file-name=libOpenCL.so.1)" > libRealCL.so.1 &&
            clang -D_GNU_SOURCE -shared -fPIC -o libOpenCL.so.1 mock.c -Wl,--no-as-needed \
            libRealCL.so.1 &&
            printf '#!/bin/sh\\nLD_LIBRARY_PATH="%s" exec "%s" "$@"\\n' "$0" "$1" > bored &&
            chmod +x bored
            """
        let run = try TestProcess.shell(build, [place.path, try BuiltProgram("bored").path])
        try #require(run.code == 0, "\(run.output)")
    }

    /// Runs `bored` with the mock driver until it exits or its output contains `awaited`. Returns
    /// its output, and whether it exited with 0 or was still running.
    func run(_ arguments: [String], until awaited: String? = nil) throws -> (String, isWell: Bool) {
        let process = try TestProcess(program, arguments)
        guard let awaited else {
            let run = process.finish()
            return (run.output, run.code == 0)
        }
        try process.wait(for: awaited, within: .seconds(60))
        return (process.output, true)
    }
}
