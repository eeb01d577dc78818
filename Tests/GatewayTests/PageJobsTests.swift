import TestFigures
import Testing

/// Tests the web UI's maps of running jobs in a headless browser.
@Suite struct PageJobsTests {
    @Test(.slow(requiring: hasBrowser, "needs a browser: sudo apt-get install chromium python3"))
    func `only the owner sees running jobs, as grids with a rate and the time left`() throws {
        let seen = try usePage("show_jobs.py")
        #expect(seen == Self.expected, "\(seen)")
    }

    private static let expected: [String: String] = [
        "visitor": "2",
        "focus": "jobs",
        "titles": "<b>render</b>.wasm | sweep.wasm",
        "figures": "100 of 144 tasks, 1 failed | 2.5/s, 18 s left | 0 of 1,024,000 tasks | "
            + "Starting…",
        "legend": "desk: 40 | laptop: 24 | 3fa85c01: 16 | Done earlier | In progress | Failed | "
            + "Waiting",
        "cells": "1168",
        "cells of the laptop": "24",
        "overflow": "0",
        "training": "Fine-tuning <i>smol</i> | 100 of 200 steps | 310 tokens/s, 4 min left | "
            + "Training loss: 0.535 | Held-out loss: 0.800",
        "held-out curve": "0,0 0,0 25,75 50,80",
        "complaints": "[]",
    ]
}
