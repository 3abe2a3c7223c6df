import Glibc
import HoldfastBytes

/// Golden files in `Tests/Formats`. If CLUSTER_WRITE_FORMATS is set, a file is first rewritten from this build.
package enum FormatFiles {
    private static var isWriting: Bool { getenv("CLUSTER_WRITE_FORMATS") != nil }

    /// Reads a file of encoded samples, each after its length (u32).
    package static func samples(_ name: String, present: [ByteSlice]) throws -> [ByteSlice] {
        if isWriting {
            var writer = ByteWriter()
            for sample in present {
                writer.uint32(UInt32(sample.count))
                writer.bytes(sample)
            }
            try write(writer.finish().array, to: name)
        }
        var reader = ByteReader(ByteSlice(try read(name)))
        var samples: [ByteSlice] = []
        repeat { samples.append(try reader.bytes(Int(try reader.uint32()))) } while reader.remaining > 0
        return samples
    }

    /// Reads the text file `name` of each level that this build supports. Only that of the newest level is rewritten.
    package static func lines(_ name: String, present: () throws -> [String]) throws -> [String] {
        func lines(of level: UInt16) throws -> [String] {
            String(decoding: try read("level-\(level)/\(name)"), as: UTF8.self).split(separator: "\n").map(String.init)
        }
        let newest = ClusterLevel.supported.upperBound.rawValue
        let earlier = try (ClusterLevel.supported.lowerBound.rawValue..<newest).flatMap(lines)
        if isWriting {
            let added = Set(try present()).subtracting(earlier).sorted()
            try write(Array(added.map { $0 + "\n" }.joined().utf8), to: "level-\(newest)/\(name)")
        }
        return earlier + (try lines(of: newest))
    }

    /// Describes the differences between what this build has and what the files `name` of all levels list.
    package static func differences(_ name: String, present: [String]) throws -> [String] {
        let listed = Set(try lines(name) { present })
        return Set(present).subtracting(listed).sorted().map { "no level has '\($0)'; see Formats.md" }
            + listed.subtracting(present).sorted().map { "'\($0)' was changed or removed; see Formats.md" }
    }

    private static func path(_ name: String) -> String {
        #filePath.split(separator: "/").dropLast(2).reduce("") { $0 + "/" + $1 } + "/Formats/" + name
    }

    private static func write(_ bytes: [UInt8], to name: String) throws {
        guard let file = fopen(path(name), "w") else { throw TestError("\(path(name)) cannot be written") }
        defer { fclose(file) }
        guard fwrite(bytes, 1, bytes.count, file) == bytes.count else { throw TestError("\(path(name)) is incomplete") }
    }

    private static func read(_ name: String) throws -> [UInt8] {
        guard let file = fopen(path(name), "r") else { throw TestError("\(path(name)) cannot be read") }
        defer { fclose(file) }
        var bytes: [UInt8] = []
        while let byte = UInt8(exactly: fgetc(file)) { bytes.append(byte) }
        return bytes
    }
}
