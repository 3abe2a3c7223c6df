import HoldfastBroker

/// The number that clients know as a message's `commitLogOffset`. It must find the message alone, because C++ clients
/// name no topic in a send-back. A client can forge it, so its user checks the topic and the client's permissions.
///
/// A locator has the whole topic number and the whole partition. Topic numbers are never reused, so a locator never
/// means another partition. The remaining bits have the low part of the offset: 43 bits in a young cluster.
///
/// Layout, from bit 0: width of the topic (2 bits), width of the partition (2 bits), topic, partition, offset.
package struct Locator: Equatable, Sendable {
    private static let topicWidths: [Int64] = [14, 20, 25, 31]
    private static let partitionWidths: [Int64] = [2, 5, 9, 14]

    /// The number, which is never negative.
    package let rawValue: Int64

    package init?(rawValue: Int64) {
        guard rawValue >= 0 else { return nil }
        self.rawValue = rawValue
    }

    /// Makes the locator of a record in an existing partition.
    package init(_ key: PartitionKey, offset: Int64) {
        let topic = Int64(key.topic)
        let partition = Int64(key.partition)
        let topicClass = Self.topicWidths.firstIndex { topic >> $0 == 0 } ?? 3
        let partitionClass = Self.partitionWidths.firstIndex { partition >> $0 == 0 } ?? 3
        let place = (offset << Self.partitionWidths[partitionClass] | partition) << Self.topicWidths[topicClass] | topic
        rawValue = (place << 4 | Int64(partitionClass << 2 | topicClass)) & .max
    }

    private var topicWidth: Int64 { Self.topicWidths[Int(rawValue & 3)] }
    private var partitionWidth: Int64 { Self.partitionWidths[Int(rawValue >> 2 & 3)] }

    package var key: PartitionKey {
        let bits = { (start: Int64, width: Int64) in UInt32(rawValue >> start & (1 << width - 1)) }
        return PartitionKey(topic: bits(4, topicWidth), partition: bits(4 + topicWidth, partitionWidth))
    }

    /// The offset nearest to `reference` that has the locator's low bits. The result is never negative, but may be
    /// beyond the partition's end.
    package func offset(near reference: Int64) -> Int64 {
        let start = 4 + topicWidth + partitionWidth
        let low = rawValue >> start
        let period = Int64(1) << (63 - start)
        return low + (min(max(reference, low), .max / 2) - low + period / 2) / period * period
    }
}
