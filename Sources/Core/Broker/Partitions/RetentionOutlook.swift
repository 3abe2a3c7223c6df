import HoldfastBytes

/// The oldest records of a partition, which retention deletes soon. It ignores whether groups have read them.
package struct RetentionOutlook {
    /// Adjacent batches that are deleted together.
    package struct Step {
        let endOffset: Int64
        /// Time until `retention.ms` is over; nil if that is not near.
        package let timeLeft: Duration?
        /// Bytes that the partition can still take until `retention.bytes` is reached; nil if that is not near.
        package let bytesLeft: Int64?
    }

    /// Offset before which records are beyond the retention now.
    package internal(set) var dueEnd: Int64 = 0
    /// Offset before which records are near the end of their retention.
    var nearEnd: Int64 = 0
    var steps: [Step] = []

    package init(dueEnd: Int64 = 0) { self.dueEnd = dueEnd }

    /// Whether any record from `offset` on is due or near.
    package func concernsRecords(from offset: Int64) -> Bool { max(dueEnd, nearEnd) > offset }

    /// The step with this offset; nil if its deletion is not near.
    package func step(at offset: Int64) -> Step? {
        offset < nearEnd ? steps.dropFirst(steps.lowerBound { $0.endOffset <= offset }).first : nil
    }
}
