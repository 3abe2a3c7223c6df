import HoldfastBytes

/// Digest of a node's state after one log entry. Byte layout: the fields in declaration order.
struct StateSample: Equatable, Sendable {
    /// Number of samples that a node keeps and sends. The older ones serve a peer that is somewhat behind.
    static let maximumCount = 8

    /// Only samples with the same point can be compared.
    struct Point: Hashable, Comparable, Sendable {
        let index: UInt64
        /// See `ReplicatedState.digestFormat`.
        let format: UInt32

        static func < (left: Point, right: Point) -> Bool { (left.index, left.format) < (right.index, right.format) }
    }

    let point: Point
    let digest: UInt64
}

extension StateSample {
    static func encode(_ samples: [StateSample], into writer: inout ByteWriter) {
        writer.uint8(UInt8(samples.count))
        for sample in samples {
            writer.uint64(sample.point.index)
            writer.uint32(sample.point.format)
            writer.uint64(sample.digest)
        }
    }

    static func list(reading reader: inout ByteReader) throws(DecodeError) -> [StateSample] {
        let count = Int(try reader.uint8())
        guard count <= maximumCount else { throw .badValue("number of state samples", Int64(count)) }
        var samples: [StateSample] = []
        for _ in 0..<count {
            let point = Point(index: try reader.uint64(), format: try reader.uint32())
            samples.append(StateSample(point: point, digest: try reader.uint64()))
        }
        return samples
    }
}
