import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Pieces of one partition for one transaction, and what became of them.
struct Parcel {
    enum Refusal {
        /// The cluster refuses at least one record of the next `count` pieces after the taken ones.
        case one(among: Int, reason: String)
        /// The cluster refuses every record of this topic.
        case all(reason: String)
        /// The cluster takes no records of this topic now, but will do so later.
        case forNow(reason: String)
    }

    let lane: Lane
    var pieces: [Piece]
    /// Offset after all that was read for this parcel. Markers and aborted records may follow the last piece.
    let end: Int64
    /// True if the only piece is a batch whose records do not decode. It is delivered or refused as a whole.
    var isIndivisible = false
    /// Number of pieces, from the first on, that the transaction has.
    var taken = 0
    var refusal: Refusal?
    /// Mandatory messages among the taken ones that the cluster has routed to no queue.
    var returned: [Record] = []
}

/// How far one partition of the spool is delivered.
struct Mark {
    let topicID: TopicID
    let partition: UInt32
    /// Offset after the last delivered record.
    let end: Int64
    /// Checksum of the stored batch with that record. A copy of the spool that has gone its own way lacks this batch.
    let checksum: UInt32

    /// Text of a progress record: one line of five numbers for each parcel with taken pieces.
    static func encode(_ parcels: [Parcel]) -> ByteSlice {
        let lines = parcels.filter { $0.taken > 0 }.map { parcel in
            let (lane, last) = (parcel.lane, parcel.pieces[parcel.taken - 1])
            return "\(lane.topicID.high) \(lane.topicID.low) \(lane.key.partition) \(last.offsets.upperBound) "
                + "\(last.checksum)\n"
        }
        return ByteSlice(utf8: lines.joined())
    }

    /// Returns nil if no spool has written this text.
    static func decode(_ progress: ByteSlice) -> [Mark]? {
        var marks: [Mark] = []
        for line in progress.text.split(separator: "\n") {
            let words = line.split(separator: " ")
            guard words.count == 5, let high = UInt64(words[0]), let low = UInt64(words[1]),
                let partition = UInt32(words[2]), let end = Int64(words[3]), let checksum = UInt32(words[4])
            else { return nil }
            let id = TopicID(high: high, low: low)
            marks.append(Mark(topicID: id, partition: partition, end: end, checksum: checksum))
        }
        return marks
    }
}

/// The last transaction that a route has committed, as the cluster has stored it.
struct Progress {
    /// See `Mark.encode`; empty if there was no transaction.
    var marks = ByteSlice.empty
    /// For each AMQP message of the transaction, whether it has reached no queue. Empty if the cluster has not stored
    /// that; nil for Kafka records.
    var isUnrouted: [Bool]?
}

/// Session with the cluster, in one protocol. Every call blocks. After an error, only `open` may be called.
protocol Sender: AnyObject {
    /// Connects, and makes sure that no transaction of an earlier session with this name can still commit.
    /// Returns the progress record of the last transaction that did.
    func open(as name: String) throws -> Progress
    /// Called before each round, and four times a second while there is nothing to deliver.
    func prepare(for work: Work) throws
    /// Commits one transaction with some pieces of the parcels and with their progress record. Notes in each parcel
    /// what became of it. If this throws, the transaction may or may not be committed.
    func send(_ parcels: inout [Parcel]) throws
}
