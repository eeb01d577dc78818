import Foundation
import JSON
import Testing

/// Messages from avahi-daemon and dnspython, stored in `Tests/Vectors/dns-sd.json`.
enum Vectors {
    static func message(_ writer: String, _ name: String) throws -> [UInt8] {
        let path = #filePath.replacing("DiscoveryTests/Vectors.swift", with: "Vectors/dns-sd.json")
        let data = try #require(FileManager.default.contents(atPath: path))
        let text = try #require(JSONValue(parsing: Array(data))[writer]?[name]?.string)
        let digits = Array(text.utf8)
        return stride(from: 0, to: digits.count, by: 2).compactMap { index in
            UInt8(String(decoding: digits[index..<index + 2], as: UTF8.self), radix: 16)
        }
    }
}
