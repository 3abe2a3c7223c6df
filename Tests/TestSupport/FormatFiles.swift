import Glibc
import HoldfastBytes

/// Golden files with encoded samples, in `Tests/Formats`. A file has a length u32 before each sample.
package enum FormatFiles {
    /// Reads the samples of a file. If CLUSTER_WRITE_FORMATS is set, the file is first rewritten from `present`.
    package static func samples(_ name: String, present: [ByteSlice]) throws -> [ByteSlice] {
        let path = #filePath.split(separator: "/").dropLast(2).reduce("") { $0 + "/" + $1 } + "/Formats/" + name
        if getenv("CLUSTER_WRITE_FORMATS") != nil, let file = fopen(path, "w") {
            defer { fclose(file) }
            var writer = ByteWriter()
            for sample in present {
                writer.uint32(UInt32(sample.count))
                writer.bytes(sample)
            }
            let bytes = writer.finish().array
            guard fwrite(bytes, bytes.count, 1, file) == 1 else { throw TestError("\(path) cannot be written") }
        }
        guard let file = fopen(path, "r") else { throw TestError("\(path) cannot be read") }
        defer { fclose(file) }
        var bytes: [UInt8] = []
        while let byte = UInt8(exactly: fgetc(file)) { bytes.append(byte) }
        var reader = ByteReader(ByteSlice(bytes))
        var samples: [ByteSlice] = []
        repeat { samples.append(try reader.bytes(Int(try reader.uint32()))) } while reader.remaining > 0
        return samples
    }
}
