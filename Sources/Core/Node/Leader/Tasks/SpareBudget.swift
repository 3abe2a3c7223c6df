import HoldfastBroker

/// Divides the disk space for the spare messages of queues.
package enum SpareBudget {
    /// Space for all spare messages, in bytes. `capacity` is the room for the log, and `others` the size of all other
    /// messages.
    ///
    /// Spare messages fill the disk to 30%, because on a fuller disk each freed segment needs more records moved. They
    /// still get 5% there, since they are needed most when a queue has filled its quota. But they never take more than
    /// a quarter of the remaining space.
    package static func room(capacity: Int64, others: Int64) -> Int64 {
        max(capacity / 10 * 3 - others, min(capacity / 20, (capacity - others) / 4), 0)
    }

    /// Number of messages that each queue may keep. The owners share `room` equally, and so do the queues of each
    /// owner. So a flood displaces only its own messages.
    package static func counts(for queues: [SpareQueue], room: Int64) -> [Int64] {
        var counts = queues.map(\.count)
        if queues.reduce(0, { $0 + $1.bytes }) <= room { return counts }
        let owners = Dictionary(grouping: queues.indices) { queues[$0].owner }.values.sorted { $0[0] < $1[0] }
        let sums = owners.map { $0.reduce(0) { $0 + queues[$1].bytes } }
        for (positions, share) in zip(owners, shares(of: room, for: sums)) {
            let sizes = positions.map { queues[$0].bytes }
            for (position, bytes) in zip(positions, shares(of: share, for: sizes)) where bytes < queues[position].bytes
            {
                counts[position] = Int64(Int128(counts[position]) * Int128(bytes) / Int128(queues[position].bytes))
            }
        }
        return counts
    }

    /// Cuts the largest sizes to one level, so that all fit into `room`: 10, 50 and 90 in 70 become 10, 30 and 30.
    package static func shares(of room: Int64, for sizes: [Int64]) -> [Int64] {
        var left = room
        for (rank, size) in sizes.sorted().enumerated() {
            let level = left / Int64(sizes.count - rank)
            if size > level { return sizes.map { min($0, level) } }
            left -= size
        }
        return sizes
    }
}
