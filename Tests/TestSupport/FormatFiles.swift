import Glibc
import HoldfastBytes

/// Golden files in `Tests/Formats`, with a folder for each level. If CLUSTER_WRITE_FORMATS is set, the files of the
/// highest level are first rewritten from this build, unless they have its revision already.
package enum FormatFiles {
    /// Levels that have golden files, ascending.
    package static let levels = ClusterLevel.all.filter(\.rules.servesClients)

    /// Reads a file of encoded samples, each after its length (u32).
    package static func samples(_ name: String, at level: ClusterLevel, present: @autoclosure () throws -> [ByteSlice])
        throws -> [ByteSlice]
    {
        try writeIfNew(name, at: level) {
            var writer = ByteWriter()
            for sample in try present() {
                writer.uint32(UInt32(sample.count))
                writer.bytes(sample)
            }
            return writer.finish().array
        }
        var reader = ByteReader(ByteSlice(try read(path(name, at: level))))
        var samples: [ByteSlice] = []
        repeat { samples.append(try reader.bytes(Int(try reader.uint32()))) } while reader.remaining > 0
        return samples
    }

    /// Reads the text file `name` of one level.
    package static func lines(_ name: String, at level: ClusterLevel, present: () throws -> [String]) throws -> [String]
    {
        try writeIfNew(name, at: level) { Array(try present().sorted().map { $0 + "\n" }.joined().utf8) }
        return String(decoding: try read(path(name, at: level)), as: UTF8.self).split(separator: "\n").map(String.init)
    }

    /// Describes the differences between what this build has and what the files `name` list. The file of each level
    /// lists what that level has added.
    package static func differences(_ name: String, present: [String]) throws -> [String] {
        var listed: Set<String> = []
        for level in levels {
            listed.formUnion(try lines(name, at: level) { Array(Set(present).subtracting(listed)) })
        }
        return Set(present).subtracting(listed).sorted().map { "no level has '\($0)'; see Formats.md" }
            + listed.subtracting(present).sorted().map { "'\($0)' was changed or removed; see Formats.md" }
    }

    /// Reads a file below `Tests/Formats`.
    package static func read(_ path: String) throws -> [UInt8] {
        guard let file = fopen(folder + path, "r") else { throw TestError("\(path) cannot be read; see Formats.md") }
        defer { fclose(file) }
        var bytes: [UInt8] = []
        while let byte = UInt8(exactly: fgetc(file)) { bytes.append(byte) }
        return bytes
    }

    package static let folder = #filePath.split(separator: "/").dropLast(2).reduce("") { $0 + "/" + $1 } + "/Formats/"

    /// The name has the revision, so a changed format gets new golden files only together with a new revision.
    private static func path(_ name: String, at level: ClusterLevel) -> String {
        "level-\(level.number)/\(name)" + (level == .first ? "" : ".\(level.revision)")
    }

    private static func writeIfNew(_ name: String, at level: ClusterLevel, _ contents: () throws -> [UInt8]) throws {
        let path = path(name, at: level)
        guard getenv("CLUSTER_WRITE_FORMATS") != nil, level == .highest, access(folder + path, F_OK) != 0 else {
            return
        }
        let bytes = try contents()
        guard let file = fopen(folder + path, "w") else { throw TestError("\(path) cannot be written") }
        defer { fclose(file) }
        guard fwrite(bytes, 1, bytes.count, file) == bytes.count else { throw TestError("\(path) is incomplete") }
        for old in 0..<level.revision {
            unlink(folder + self.path(name, at: ClusterLevel(level.number, revision: old)))
        }
    }
}
